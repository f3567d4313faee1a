"""Record of the objects that a cluster's manifests have declared. It tells removed roles from those created by hand."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from pgherd.facts.databases.schemas import Kind

ALL_TABLES = "*"


@dataclass(frozen=True, order=True)
class Grant:
    """One privilege of one role.

    ``schema`` is empty for one on the database, ``name`` for one on the schema. Otherwise ``name`` is a table, or
    :data:`ALL_TABLES`, which includes future tables; ``kind`` is tables or sequences.
    """

    database: str
    role: str
    schema: str
    name: str
    privilege: str
    kind: Kind = Kind.TABLES

    @property
    def is_on_all(self) -> bool:
        return self.name == ALL_TABLES


@dataclass(frozen=True)
class GrantFacts:
    """Extent to which a grant is in effect.

    ``objects`` counts the databases, schemas or tables that it covers, and ``held`` those on which the role has the
    privilege. ``creators`` own the schema or objects in it. ``shared`` are the creators whose default privileges
    include the grant.
    """

    objects: int
    held: int
    creators: frozenset[str] = frozenset()
    shared: frozenset[str] = frozenset()


class OptionKind(StrEnum):
    """The values are stored in the record."""

    ADMIN = "admin"
    FLAG = "flag"
    MEMBER = "member"
    SETTING = "setting"


@dataclass(frozen=True, order=True)
class RoleOption:
    """One flag, membership, admin option or setting that a role was given. ``name`` is the flag, group or setting."""

    role: str
    kind: OptionKind
    name: str


@dataclass(frozen=True)
class Declared:
    """Declared objects. Removed ``roles`` and ``databases`` stay recorded only if a removal policy applies to them.

    ``closed`` lists the databases for which the operator has disabled connections.
    """

    roles: frozenset[str] = frozenset()
    databases: frozenset[str] = frozenset()
    closed: frozenset[str] = frozenset()
    grants: frozenset[Grant] = frozenset()
    options: frozenset[RoleOption] = frozenset()

    def __bool__(self) -> bool:
        return bool(self.roles or self.databases or self.closed or self.grants or self.options)


NOTHING_DECLARED = Declared()
"""Record of a cluster that is new or was just adopted."""
