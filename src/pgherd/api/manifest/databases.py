"""Databases with owner, reader and writer roles, schemas and extensions (spec api 2.5.6, 4.5).

Who may do what in which database, and what becomes of roles and databases that leave the manifest.

Neither section exists in the reference. Without them everything is as there: only prepared databases come with
privileges, and nothing is taken away or dropped.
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
"""PostgreSQL's words."""

RemovalAction = Literal["keep", "disable", "drop"]


class Grant(ApiModel):
    """Privileges of one role: on tables, on a schema, or on a database."""

    role: str
    """Who gets them: a role of this cluster, with or without a login."""
    database: str
    """The database. Without `schema` the privileges are on the database itself: CONNECT, CREATE, TEMPORARY."""
    privileges: list[Privilege]
    """What the role may do."""
    schema_: str | None = Field(default=None, alias="schema")
    """The schema. Without `tables` the privileges are on the schema itself: CREATE, USAGE."""
    tables: list[str] | None = None
    """Tables and views of the schema. `*` means all, also those that are made later. The role may then use the schema,
    and with INSERT or UPDATE on all tables their sequences.
    """


class Removal(ApiModel):
    """What happens to roles and databases that this manifest named and names no more."""

    roles: RemovalAction | None = None
    """`keep` (default): nothing. `disable`: they cannot log in any more. `drop`: they are dropped, and what they own
    goes to the owner of its database. Roles that a person made are never touched.
    """
    databases: RemovalAction | None = None
    """`keep` (default): nothing. `disable`: nobody can connect any more, the data stay. `drop`: those are dropped that
    `destroyDataOf` names, too. Databases that a person made are never touched.
    """
    destroy_data_of: list[str] | None = Field(default=None, alias="destroyDataOf")
    """Databases that may be dropped with all their data. Each has to be written here."""
