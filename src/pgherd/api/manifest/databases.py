"""Prepared databases, grants, and the removal of roles and databases (spec api 2.5.6, 4.5).

``grants`` and ``removal`` are pgherd extensions. Without them, only prepared databases get privileges, removed roles
are disabled, and nothing is dropped.
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field

from pgherd.api.base import ApiModel
from pgherd.api.types import StringMap, WithoutNulls


class PreparedSchema(ApiModel):
    """One schema of a prepared database."""

    default_roles: bool | None = Field(default=None, alias="defaultRoles")
    """Create `<db>_<schema>_owner/_reader/_writer`. False: the database owner owns the schema."""
    default_users: bool | None = Field(default=None, alias="defaultUsers")
    """Create LOGIN roles for the schema roles. Ignored when `defaultRoles` is false."""


class PreparedDatabase(ApiModel):
    """One prepared database."""

    default_schema: str | None = Field(default=None, alias="defaultSchema")
    """Schema for tables whose names have none; most applications expect `public`. It comes first in the `search_path`
    of new roles, and last in that of existing ones. Unless `schemas` lists it, it has no roles of its own.
    """
    default_users: bool | None = Field(default=None, alias="defaultUsers")
    """Also create LOGIN roles `<db>_owner_user`, `<db>_reader_user`, `<db>_writer_user`."""
    extensions: StringMap | None = None
    """Extension name to schema; it is created there, or moved there."""
    schemas: Annotated[dict[str, PreparedSchema], WithoutNulls] | None = None
    """Schema name to options; letters, digits and `_`. Other names are skipped with a warning."""
    secret_namespace: str | None = Field(default=None, alias="secretNamespace")
    """Namespace of the secrets of the default users. Ignored with a warning unless `enable_cross_namespace_secret`.
    """


Privilege = Literal[
    "SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER",
    "USAGE", "CREATE", "CONNECT", "TEMPORARY",
]  # fmt: skip
"""Privilege names as in ``GRANT``."""

RemovalAction = Literal["keep", "disable", "drop"]


class Grant(ApiModel):
    """Privileges of one role: on tables, on a schema, or on a database."""

    role: str
    """Role that receives the privileges: any role of this cluster, with or without LOGIN."""
    database: str
    """The database. Without `schema` the privileges are on the database itself: CONNECT, CREATE, TEMPORARY."""
    privileges: list[Privilege]
    """Privileges to grant."""
    schema_: str | None = Field(default=None, alias="schema")
    """The schema. Without `tables` the privileges are on the schema itself: CREATE, USAGE."""
    tables: list[str] | None = None
    """Tables and views of the schema. `*` means all, including those created later. The role also gets USAGE on the
    schema. INSERT or UPDATE on all tables includes the use of their sequences.
    """


class Removal(ApiModel):
    """Policy for roles and databases that are removed from the manifest."""

    roles: RemovalAction | None = None
    """`disable` (default) revokes LOGIN and the role's other flags. `keep` leaves them. `drop` drops the role and
    reassigns its objects to the owner of each database. Roles created by hand are never changed.
    """
    databases: RemovalAction | None = None
    """`keep` (default) leaves the database unchanged. `disable` refuses connections and keeps the data. `drop` drops
    the database if `destroyDataOf` also lists it. Databases created by hand are never changed.
    """
    destroy_data_of: list[str] | None = Field(default=None, alias="destroyDataOf")
    """Databases that may be dropped with all their data. Each has to be listed by name, without wildcards."""
