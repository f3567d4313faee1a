"""Steps that grant and revoke privileges and remove databases. Executed by :mod:`pgherd.act.access`.

These steps can take access or data away from users. Each one only removes items that a manifest declared earlier
(:mod:`pgherd.plan.comparison.declared`), or that the operator has granted (:mod:`pgjobs.guests`).
"""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.facts.databases.declared import ALL_TABLES
from pgherd.facts.databases.schemas import Kind
from pgherd.plan.databases.sql_steps import ContentStep, RoleStep, SqlStep, database_subject, role_subject
from pgherd.plan.steps import Impact

_SHOWN = 5


@dataclass(frozen=True, kw_only=True)
class PrivilegeStep(ContentStep):
    """Privileges of one role: on the database, on a schema (no ``name``), or on tables.

    The step also changes the default privileges on future objects of the roles in ``creators``.
    """

    role: str
    privileges: tuple[str, ...]
    schema: str = ""
    name: str = ""
    kind: Kind = Kind.TABLES
    creators: tuple[str, ...] = ()

    @property
    def needs(self) -> frozenset[str]:
        return super().needs | {role_subject(self.role), *map(role_subject, self.creators)}

    @property
    def place(self) -> str:
        """Description of the object that the privileges apply to."""
        if not self.schema:
            return f"database/{self.database}"
        if not self.name:
            return f"schema {self.schema} of database/{self.database}"
        if self.name == ALL_TABLES:
            return f"all {self.kind.lower()} of schema {self.schema} in database/{self.database}"
        return f"{self.schema}.{self.name} in database/{self.database}"


@dataclass(frozen=True, kw_only=True)
class GrantPrivileges(PrivilegeStep):
    """``GRANT``."""

    def describe(self) -> str:
        return f"grant {', '.join(self.privileges)} on {self.place} to role/{self.role}"


@dataclass(frozen=True, kw_only=True)
class RevokePrivileges(PrivilegeStep):
    """``REVOKE``. The same transaction grants the privileges again on the tables in ``keeps``."""

    keeps: tuple[str, ...] = ()

    def describe(self) -> str:
        keeps = f", except on {', '.join(self.keeps)}" if self.keeps else ""
        return f"revoke {', '.join(self.privileges)} on {self.place} from role/{self.role}{keeps}"


@dataclass(frozen=True, kw_only=True)
class DropPrivileges(RoleStep):
    """``DROP OWNED`` for a role that owns nothing in the database, which revokes all of its privileges there.

    The transaction is rolled back if it would drop anything other than privileges.
    """

    database: str

    @property
    def inside(self) -> str:
        return self.database

    def describe(self) -> str:
        return f"revoke all privileges of {self.subject} in database/{self.database}"


@dataclass(frozen=True, kw_only=True)
class WholeDatabaseStep(SqlStep):
    """Base class of steps on an existing database."""

    database: str

    @property
    def subject(self) -> str:
        return database_subject(self.database)


@dataclass(frozen=True, kw_only=True)
class AdmitGuests(WholeDatabaseStep):
    """Grant and revoke CONNECT, and store the ``recorded`` guests. Roles that do not exist are skipped."""

    granted: frozenset[str]
    revoked: frozenset[str]
    recorded: frozenset[str]

    def describe(self) -> str:
        changes = (("grant", "to", self.granted), ("revoke", "from", self.revoked))
        return "; ".join(f"{verb} CONNECT on {self.subject} {to} {_listed(who)}" for verb, to, who in changes if who)


def _listed(roles: frozenset[str]) -> str:
    names = ", ".join(map(role_subject, sorted(roles)[:_SHOWN]))
    return f"{names} and {len(roles) - _SHOWN} more" if len(roles) > _SHOWN else names


@dataclass(frozen=True, kw_only=True)
class AdmitToPublicSchema(ContentStep):
    """Give the next owner of a database what PostgreSQL 15 gives it: CREATE on the schema ``public``, if it exists."""

    owner: str

    @property
    def needs(self) -> frozenset[str]:
        return super().needs | {role_subject(self.owner)}

    def describe(self) -> str:
        return f"grant CREATE on schema public of {self.subject} to role/{self.owner}"


@dataclass(frozen=True, kw_only=True)
class CloseDatabase(WholeDatabaseStep):
    """``ALLOW_CONNECTIONS false``. Existing sessions continue."""

    def describe(self) -> str:
        return f"disallow connections to {self.subject}; its data is kept"


@dataclass(frozen=True, kw_only=True)
class OpenDatabase(WholeDatabaseStep):
    """``ALLOW_CONNECTIONS true``."""

    def describe(self) -> str:
        return f"allow connections to {self.subject} again"


@dataclass(frozen=True, kw_only=True)
class DropDatabase(WholeDatabaseStep):
    """``DROP DATABASE``. PostgreSQL refuses it while a client is connected."""

    @property
    def impact(self) -> Impact:
        return Impact.DESTROY

    def describe(self) -> str:
        return f"drop {self.subject} with all its data"
