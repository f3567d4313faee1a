"""Roles, databases and the server version, as read from PostgreSQL's catalogs.

Role settings (``ALTER ROLE … SET``) are compared by value. A list such as ``search_path`` is stored as quoted
identifiers, so the requested ``"$user", "data"`` equals the stored ``"$user", data``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import astuple, dataclass, field
from functools import cached_property

from pgherd.facts.databases.branches import SPARE_PREFIX, TEMPLATE_PREFIX
from pgherd.facts.databases.contents import Contents
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.databases.schemas import Installable
from pgherd.facts.databases.verifiers import Verifier
from pgherd.facts.unknown import Unknown
from pgjobs.sql_quoting import identifier

ROLE_FLAGS = ("SUPERUSER", "INHERIT", "CREATEROLE", "CREATEDB", "LOGIN", "REPLICATION", "BYPASSRLS")
"""The attributes of a role that are either set or not; each also exists with the prefix ``NO`` (spec api 4.4)."""


@dataclass(frozen=True)
class Membership:
    """Membership in ``group``; ``admin`` is the ADMIN option.

    ``inherits`` is the INHERIT option. It is None before PostgreSQL 16, where the member's flag decides.
    """

    group: str
    admin: bool = False
    inherits: bool | None = None


@dataclass(frozen=True)
class RoleFacts:
    """A row of ``pg_authid`` with its memberships and its settings."""

    name: str
    flags: frozenset[str]
    """Those of :data:`ROLE_FLAGS` that are set."""
    verifier: Verifier | None = None
    """The stored password verifier; None means that no password lets this role in."""
    password_fits: bool = False
    """The role logs in with the password that it should have (:mod:`pgherd.observe.passwords`)."""
    member_of: tuple[Membership, ...] = ()
    inside: frozenset[str] = frozenset()
    """All groups that it is a member of through others, and not directly."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """Settings for all databases, text as stored."""
    owns_in: frozenset[str] = frozenset()
    """Databases in which the role owns objects. Read only for rotated logins and roles that will be dropped."""
    needed_in: frozenset[str] = frozenset()
    """Databases in which such a role has privileges or default privileges, which cannot be reassigned."""
    has_expired: bool = False
    """True after the time of its ``VALID UNTIL``."""
    connection_limit: int = -1
    valid_until: str = "infinity"
    """In a form that depends on no setting of the session."""

    def setting(self, name: str) -> str | None:
        """Return a stored setting. PostgreSQL respells names: it stores ``timezone`` as ``TimeZone``."""
        return next((value for stored, value in self.settings.items() if stored.lower() == name.lower()), None)

    def has(self, flag: str) -> bool:
        """True if the flag is set, or with the prefix ``NO`` if it is not."""
        return flag.removeprefix("NO") not in self.flags if flag.startswith("NO") else flag in self.flags

    def is_member_of(self, group: str) -> bool:
        """Direct membership."""
        return group in self._groups

    def is_inside(self, group: str) -> bool:
        """Membership, direct or through other roles: making ``group`` a member of this role would create a cycle."""
        return self.is_member_of(group) or group in self.inside

    def is_admin_of(self, group: str) -> bool:
        """Direct membership with the ADMIN option."""
        return group in self._groups and self._groups[group].admin

    def inherits_from(self, group: str) -> bool | None:
        """Return the INHERIT option of a direct membership; None without that membership or option."""
        return self._groups[group].inherits if group in self._groups else None

    @cached_property
    def _groups(self) -> Mapping[str, Membership]:
        """The memberships by group. The role ``admin`` is a member of every other role."""
        return {membership.group: membership for membership in self.member_of}


@dataclass(frozen=True)
class DatabaseFacts:
    """A row of ``pg_database``."""

    name: str
    owner: str
    allows_connections: bool = True
    owner_is_superuser: bool = False
    connection_limit: int = -1
    is_public: bool = True
    """True if every role may connect."""
    guests: frozenset[str] | None = None
    """The roles in its record (:mod:`pgjobs.guests`); None if the operator has not created it closed to PUBLIC."""
    may_connect: frozenset[str] = frozenset()
    """The roles with their own CONNECT. They are read only if the database has that record."""

    @property
    def is_entered(self) -> bool:
        """True if the operator may manage objects in this database. Templates and spares are left alone."""
        is_template = self.name in ("template0", "template1") or self.name.startswith((TEMPLATE_PREFIX, SPARE_PREFIX))
        return self.allows_connections and not is_template


CLOSED_PUBLIC_SCHEMA = 15
"""The first major version in which only the owner of a database may create objects in its schema ``public``."""


@dataclass(frozen=True)
class Override:
    """A setting of ``ALTER ROLE`` or ``ALTER DATABASE``. An empty role or database stands for all."""

    role: str
    database: str
    name: str
    value: str = field(repr=False)


INITIALIZATION, PENDING, DONE = "pgherd.initialization", "pending", "done"
"""A setting of a database, which only superusers can change, and its values. It travels with the data."""


@dataclass(frozen=True)
class DatabaseLocale:
    """The options of ``CREATE DATABASE`` that cannot change later. Empty ones are not set."""

    encoding: str = ""
    collate: str = ""
    ctype: str = ""
    icu: str = ""
    builtin: str = ""

    def __bool__(self) -> bool:
        return any(astuple(self))


@dataclass(frozen=True)
class Creation:
    """How a database was created. ``initialization`` is the value of :data:`INITIALIZATION`, or empty."""

    locale: DatabaseLocale
    initialization: str = ""


@dataclass(frozen=True)
class Catalogs:
    """One reading of the catalogs of a server that accepts writes. ``roles`` holds only those that were asked for and
    exist, and the rotated logins of these (``<role><YYMMDD>``)."""

    server_version: int
    """``server_version_num``, for example 160015."""
    roles: Mapping[str, RoleFacts] = field(default_factory=dict)
    databases: Mapping[str, DatabaseFacts] = field(default_factory=dict)
    contents: Mapping[str, Contents | Unknown] = field(default_factory=dict)
    """Database → what is inside; only what was asked for (:mod:`pgherd.facts.databases.contents`)."""
    transaction_id_age: int | None = None
    """Highest transaction ID or multixact age, or half the multixact members. At two billion, writes fail."""
    unread_roles: frozenset[str] = frozenset()
    """Names of all other roles. They exist, but nothing else is known about them."""
    creations: Mapping[str, Creation] = field(default_factory=dict)
    overrides: tuple[Override, ...] = ()
    powerful_roles: frozenset[str] = frozenset()
    """The superusers, and the roles with access to the server's files or programs."""
    may_not_connect: frozenset[tuple[str, str]] = frozenset()
    """Pairs of a role that was asked for and a database on which it lacks CONNECT, unless the operator grants that."""
    installable: Mapping[str, Installable] | None = None
    """The extensions that the server has files for. They are read only if the manifest names one."""
    tenants: Mapping[str, TenantRecord] = field(default_factory=dict)
    """The records of ``PostgresDatabase`` objects, by role."""

    @cached_property
    def tenant_databases(self) -> Mapping[str, TenantRecord]:
        """The records by database, unless another role owns that."""
        return {
            record.database: record
            for record in self.tenants.values()
            if record.database not in self.databases or self.databases[record.database].owner == record.role
        }

    def settings_in(self, role: str) -> Mapping[str, Mapping[str, str]]:
        """Return the :attr:`overrides` of a role by database and name."""
        return self._settings.get(role, {})

    @cached_property
    def _settings(self) -> Mapping[str, Mapping[str, Mapping[str, str]]]:
        settings: dict[str, dict[str, dict[str, str]]] = {}
        for one in self.overrides:
            settings.setdefault(one.role, {}).setdefault(one.database, {})[one.name] = one.value
        return settings

    def awaits_initialization(self, database: str) -> bool:
        """True while a new database is closed, and belongs to the superuser."""
        return database in self.creations and self.creations[database].initialization == PENDING

    def has_role(self, name: str) -> bool:
        """True if the role exists, whether it was asked for or not."""
        return name in self.roles or name in self.unread_roles

    @property
    def is_whole(self) -> bool:
        """True if every required database could be read."""
        return not any(isinstance(found, Unknown) for found in self.contents.values())

    @property
    def major(self) -> int:
        """The major version, for example 16."""
        return self.server_version // 10000


SEARCH_PATH = "search_path"
LIST_SETTINGS = frozenset(
    {
        "local_preload_libraries",
        "search_path",
        "session_preload_libraries",
        "shared_preload_libraries",
        "temp_tablespaces",
        "unix_socket_directories",
    }
)
"""PostgreSQL's settings that hold a list of quoted names (``GUC_LIST_QUOTE``; the server keeps the list fixed)."""

_ITEM = re.compile(r'\s*(?:"((?:[^"]|"")*)"|([^",]*?))\s*(?:,|$)')


def setting_values(name: str, text: str) -> tuple[str, ...]:
    """The values that ``text`` stands for, without quotes: one for an ordinary setting, the items of a list setting.

    Outer single quotes are the writer's and are removed (spec lifecycle 4.6). Two texts mean the same when their values
    are equal.
    """
    if len(text) >= 2 and text[0] == text[-1] == "'":
        text = text[1:-1].replace("''", "'")
    if name.lower() not in LIST_SETTINGS:
        return (text,)
    values = []
    position = 0
    while position < len(text):
        item = _ITEM.match(text, position)
        if item is None:
            return (text,)
        position = item.end()
        values.append(item[1].replace('""', '"') if item[1] is not None else item[2].lower())
    return tuple(values) or ("",)


def path_text(schemas: Iterable[str]) -> str:
    """Return the search path with these schemas. :func:`setting_values` is the inverse."""
    return ", ".join(map(identifier, schemas))
