"""The owners of a server's roles and databases, as far as tenants are concerned.

A comment on a role records that it belongs to a ``PostgresDatabase``. The record is part of the data, so it follows
restores, upgrades and dumps. A tenant can edit its settings and its database's comment, but not this one. The record
has no UID, because a recovery changes that. Only a branch's has one (:mod:`.branches`).
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

from pgherd.facts.databases.branches import Branch, SpareRecord, TemplateRecord, decoded, encoded
from pgherd.facts.databases.verifiers import Verifier
from pgherd.facts.key import Key

INVALID_DATABASE = -2
"""The connection limit of a database whose DROP was interrupted."""
_COMMENT = re.compile(r"pgherd: PostgresDatabase ([-a-z0-9]+)/([-.a-z0-9]+) owns database (.+)")
_OF_BRANCH = re.compile(r"pgherd: PostgresDatabase ([-a-z0-9]+)/([-.a-z0-9]+) owns branch (\S+) (.+)")


@dataclass(frozen=True, order=True)
class TenantRecord:
    """The object ``owner`` has this database and this login."""

    owner: Key
    database: str
    role: str
    branch: Branch | None = None

    @property
    def comment(self) -> str:
        """The stored form, which must not change."""
        if self.branch is not None:
            return f"pgherd: PostgresDatabase {self.owner} owns branch {self.database} {encoded(self.branch)}"
        return f"pgherd: PostgresDatabase {self.owner} owns database {self.database}"


def record_in(role: str, comment: str) -> TenantRecord | None:
    """Return the record in a role's comment, if it is one."""
    if (match := _OF_BRANCH.fullmatch(comment)) and (branch := decoded(match[4], Branch)):
        return TenantRecord(Key(match[1], match[2]), match[3], role, branch)
    match = _COMMENT.fullmatch(comment)
    return TenantRecord(Key(match[1], match[2]), match[3], role) if match else None


@dataclass(frozen=True)
class RoleGrant:
    """One membership. ``grantor`` is empty if a superuser's plain ``REVOKE`` ends it."""

    group: str
    member: str
    grantor: str = ""


@dataclass(frozen=True)
class OwnedRole:
    """``powers`` are its privileged flags. ``members`` omits superusers. Only a tenant's role has a ``verifier``."""

    record: TenantRecord | None = None
    verifier: Verifier | None = None
    powers: tuple[str, ...] = ()
    can_log_in: bool = True
    connection_limit: int = -1
    groups: tuple[RoleGrant, ...] = ()
    members: tuple[RoleGrant, ...] = ()
    search_path: str = ""
    stock: TemplateRecord | SpareRecord | None = None


@dataclass(frozen=True)
class OtherOwner:
    """A role with objects in the database of another role. ``databases`` are its own."""

    role: str
    databases: tuple[str, ...] = ()


@dataclass(frozen=True)
class OwnedDatabase:
    """``guests`` are the roles that were granted CONNECT. ``is_public`` is true if PUBLIC has any privilege."""

    owner: str
    oid: int = 0
    allows_connections: bool = True
    connection_limit: int = -1
    is_public: bool = False
    guests: frozenset[str] = frozenset()
    other_owners: tuple[OtherOwner, ...] = ()
    """Read only for an assigned database. Superusers are omitted, because they own extensions and helpers."""


@dataclass(frozen=True)
class Ownership:
    """One reading of a writable server."""

    major: int
    roles: Mapping[str, OwnedRole]
    databases: Mapping[str, OwnedDatabase]

    @cached_property
    def records(self) -> tuple[TenantRecord, ...]:
        return tuple(sorted(role.record for role in self.roles.values() if role.record))

    @cached_property
    def templates(self) -> Mapping[str, TemplateRecord]:
        """All refreshes that have a role, by its name."""
        return {name: role.stock for name, role in self.roles.items() if isinstance(role.stock, TemplateRecord)}

    @cached_property
    def spares(self) -> Mapping[str, SpareRecord]:
        return {name: role.stock for name, role in self.roles.items() if isinstance(role.stock, SpareRecord)}

    def is_usable(self, database: str) -> bool:
        """True if the database exists, and no drop of it was interrupted."""
        return database in self.databases and self.databases[database].connection_limit != INVALID_DATABASE

    def has_data(self, record: TenantRecord) -> bool:
        """True if the record's database exists, and belongs to its login."""
        database = self.databases.get(record.database)
        return database is not None and database.owner == record.role

    def confirms(self, record: TenantRecord) -> bool:
        """True if the login has this record, and no other role owns the database."""
        is_recorded = self.roles.get(record.role, OwnedRole()).record == record
        return is_recorded and (self.has_data(record) or record.database not in self.databases)
