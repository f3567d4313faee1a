"""A cluster's consent to ``PostgresDatabase`` objects, and the templates that it keeps for them."""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator, Field

from pgherd.api.base import ApiModel, Schema
from pgherd.api.types import Int32, UInt32, WithoutNulls, matching

EVERY_NAMESPACE = "*"
DEFAULT_LIMIT = 10
EMPTY = "empty"
"""The value of ``from`` that needs no template."""
LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
P_NAME = f"^{LABEL}$"
P_NAMESPACES, P_OBJECT = rf"^(\*|{LABEL})$", rf"^{LABEL}/{LABEL}(\.{LABEL})*$"

Name = Annotated[
    str,
    AfterValidator(matching(P_NAME, "a name", "use lower-case letters, digits and -")),
    Schema({"pattern": P_NAME}),
]
AllowedNamespace = Annotated[
    str,
    AfterValidator(matching(P_NAMESPACES, "a namespace", 'write its whole name, or "*" for all')),
    Schema({"pattern": P_NAMESPACES}),
]
ObjectName = Annotated[
    str,
    AfterValidator(matching(P_OBJECT, "the name of a PostgresDatabase", "write NAMESPACE/NAME")),
    Schema({"pattern": P_OBJECT}),
]


class Tenants(ApiModel):
    """The namespaces that may request databases, and their limits."""

    namespaces: list[AllowedNamespace]
    """Namespaces whose objects are served, or `*` for all. Removing one releases its databases, and keeps the data."""
    max_per_namespace: UInt32 | None = Field(default=None, alias="maxPerNamespace")
    """Maximum number of databases for one namespace, including those whose object was deleted. The default is 10."""
    connection_limit: Annotated[Int32, Field(ge=1)] | None = Field(default=None, alias="connectionLimit")
    """Most connections of each tenant's login. By default there is no limit."""
    extensions: list[str] | None = None
    """Extensions that the objects may list."""
    assign: Annotated[dict[str, ObjectName], WithoutNulls] | None = None
    """Maps a database's name to the `NAMESPACE/NAME` of the `PostgresDatabase` that gets it. If the database exists,
    its owner becomes the object's login, with a new password."""

    def admits(self, namespace: str) -> bool:
        return namespace in self.namespaces or EVERY_NAMESPACE in self.namespaces

    @property
    def limit(self) -> int:
        return DEFAULT_LIMIT if self.max_per_namespace is None else self.max_per_namespace


class TemplateSource(ApiModel):
    """A database of another cluster."""

    name: Name
    """Name of the cluster. Its `spec.masking` must list this one as a receiver."""
    namespace: Name | None = None
    """Namespace of the cluster. The default is that of this one."""
    database: Annotated[str, Field(min_length=1), Schema({"minLength": 1})]
    """Name of the database."""


class Template(ApiModel):
    """A masked copy of a database, from which each admitted namespace can get branches."""

    source: TemplateSource
    """The database that is copied."""
    schedule: str | None = None
    """Cron schedule of the refreshes, in UTC. The default is `0 3 * * *`."""
    spares: Annotated[Int32, Field(ge=0, le=100)] | None = None
    """Copies that are prepared in advance, so that a new branch does not wait for one. The default is 1."""
