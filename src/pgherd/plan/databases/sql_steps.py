"""Steps that change roles and databases. Executed by :mod:`pgherd.act.sql`, each in its own transaction.

A step declares the subjects that it ``needs`` and ``creates`` (``role/NAME``, ``database/NAME``). If a statement fails,
the steps that need its subject are skipped in all sections, and the others run. A new kind of step only has to declare
its subjects.

These steps normally drop no role or database (spec lifecycle 4.6, 4.7). There are two exceptions.
:class:`RevokeMembership` breaks a cycle, or undoes an entry of ``spec.userOptions``. :class:`DropRole` drops expired
rotation logins and the roles that :mod:`pgherd.plan.databases.removal` selects.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass, field

from pgherd.desired.databases.pooler_lookup import SOURCE
from pgherd.facts.databases.catalogs import DatabaseLocale
from pgherd.facts.secret import Secret
from pgherd.fields.free_text import may_be_secret
from pgherd.plan.steps import Impact, Step
from pgjobs.sql_quoting import readable_identifier


def role_subject(name: str) -> str:
    """Return the step subject for a role."""
    return f"role/{name}"


def database_subject(name: str) -> str:
    """Return the step subject for a database."""
    return f"database/{name}"


@dataclass(frozen=True, kw_only=True)
class SqlStep(Step):
    """One transaction in one cluster."""

    @property
    def needs(self) -> frozenset[str]:
        """Subjects that have to exist before this step."""
        return frozenset()

    @property
    def creates(self) -> str:
        """The subject that this step creates; empty if it changes an existing one."""
        return ""

    @property
    def inside(self) -> str:
        """The database to connect to for this step."""
        return "postgres"

    @property
    def read_again(self) -> bool:
        return True


@dataclass(frozen=True, kw_only=True)
class RoleStep(SqlStep):
    """Base class of steps on one role."""

    role: str

    @property
    def subject(self) -> str:
        return role_subject(self.role)

    @property
    def needs(self) -> frozenset[str]:
        return frozenset({self.subject})


@dataclass(frozen=True, kw_only=True)
class CreateRole(RoleStep):
    """``CREATE ROLE``. If the role already exists, it is altered to the same attributes."""

    flags: tuple[str, ...] = ()
    password: Secret | None = field(default=None, repr=False)
    method: str

    @property
    def needs(self) -> frozenset[str]:
        return frozenset()

    @property
    def creates(self) -> str:
        return self.subject

    def describe(self) -> str:
        return " ".join(
            ("create", self.subject, *self.flags, "with a password" if self.password else "without password")
        )


@dataclass(frozen=True, kw_only=True)
class AlterRole(RoleStep):
    """``ALTER ROLE`` with the flags and the password that differ; without ``password`` it stays as it is."""

    flags: tuple[str, ...] = ()
    password: Secret | None = field(default=None, repr=False)
    method: str

    def describe(self) -> str:
        changes = [*self.flags, *(["password"] if self.password is not None else [])]
        return f"alter {self.subject}: {', '.join(changes)}"


@dataclass(frozen=True, kw_only=True)
class DropPassword(RoleStep):
    """``ALTER ROLE … PASSWORD NULL``."""

    @property
    def impact(self) -> Impact:
        return Impact.PASSWORD

    def describe(self) -> str:
        return f"remove the original password of {self.subject}"


@dataclass(frozen=True, kw_only=True)
class GrantMembership(RoleStep):
    """Make ``role`` a member of ``group``; ``admin`` lets it make others members."""

    group: str
    admin: bool = False

    @property
    def needs(self) -> frozenset[str]:
        return frozenset({self.subject, role_subject(self.group)})

    def describe(self) -> str:
        return f"make {self.subject} {'administrator' if self.admin else 'member'} of role/{self.group}"


@dataclass(frozen=True, kw_only=True)
class RevokeMembership(RoleStep):
    """Revoke the membership of ``role`` in ``group``, or with ``admin`` only its right to make others members."""

    group: str
    admin: bool = False

    def describe(self) -> str:
        return f"revoke the {'admin option' if self.admin else 'membership'} of {self.subject} in role/{self.group}"


@dataclass(frozen=True, kw_only=True)
class SetInheritance(RoleStep):
    """Set the INHERIT option of a membership. Since PostgreSQL 16, the role's flag is only the default for new ones."""

    group: str
    inherits: bool

    def describe(self) -> str:
        return f"let {self.subject} {'' if self.inherits else 'no longer '}inherit from role/{self.group}"


@dataclass(frozen=True, kw_only=True)
class CopyLimits(RoleStep):
    """Give a login the limits of the role ``source``, and store ``record``. A limit of None stays as it is."""

    source: str
    connection_limit: int | None
    valid_until: str | None
    record: str

    def describe(self) -> str:
        return f"copy the connection limit and expiry of role/{self.source} to {self.subject}"


@dataclass(frozen=True, kw_only=True)
class SetRoleSetting(RoleStep):
    """``ALTER ROLE … SET`` for one database, or for all."""

    setting: str
    value: str = field(repr=False)
    database: str = ""

    def describe(self) -> str:
        place = f" in {database_subject(self.database)}" if self.database else ""
        value = "" if may_be_secret(self.setting, self.value) else f" to {self.value}"
        return f"set {self.setting} of {self.subject}{place}{value}"


@dataclass(frozen=True, kw_only=True)
class SetSearchPath(RoleStep):
    """Set the search path of a role in one database, and record that it is pgherd's. An empty one resets it."""

    database: str
    path: str

    @property
    def needs(self) -> frozenset[str]:
        return frozenset({self.subject, database_subject(self.database)})

    def describe(self) -> str:
        setting = f"search_path of {self.subject} in {database_subject(self.database)}"
        return f"set {setting} to {self.path}" if self.path else f"reset {setting}"


@dataclass(frozen=True, kw_only=True)
class ResetRoleSetting(RoleStep):
    """``ALTER ROLE … RESET`` for all databases."""

    setting: str

    def describe(self) -> str:
        return f"reset {self.setting} of {self.subject}"


@dataclass(frozen=True, kw_only=True)
class HandOver(RoleStep):
    """``REASSIGN OWNED``: transfer the objects of ``role`` in one database, and its databases, to ``heir``."""

    heir: str
    database: str

    @property
    def inside(self) -> str:
        return self.database

    @property
    def needs(self) -> frozenset[str]:
        return frozenset({self.subject, role_subject(self.heir)})

    def describe(self) -> str:
        return f"reassign objects of {self.subject} in database/{self.database} to role/{self.heir}"


@dataclass(frozen=True, kw_only=True)
class DropRole(RoleStep):
    """``DROP ROLE`` of a login that a rotation replaced, or of a role that left the manifest.

    PostgreSQL refuses it while anything depends on the role.
    """

    def describe(self) -> str:
        return f"drop {self.subject}"


@dataclass(frozen=True, kw_only=True)
class RetireLogin(RoleStep):
    """Disable a departed team member's login, and rename the role if the new name is free.

    The role is kept because it may own objects, but is no longer a superuser. The time is stored as a role setting.
    """

    name: str
    left_at: str

    def describe(self) -> str:
        renamed = f", and name it {self.name}" if self.name != self.role else ""
        return f"disable the login of {self.subject}{renamed}"


@dataclass(frozen=True, kw_only=True)
class RestoreLogin(RoleStep):
    """Undo :class:`RetireLogin`. ``present`` is the role's current name."""

    present: str

    @property
    def needs(self) -> frozenset[str]:
        return frozenset()

    @property
    def creates(self) -> str:
        return self.subject

    def describe(self) -> str:
        return f"restore the name and login of {self.subject} (now {self.present})"


@dataclass(frozen=True, kw_only=True)
class GiveLogin(RoleStep):
    """Create or renew a personal role whose password expires at ``until``.

    Membership in ``group`` is granted and membership in ``taken`` is revoked. Other memberships are kept.
    """

    verifier: Secret = field(repr=False)
    until: str
    superuser: bool = False
    group: str = ""
    taken: str = ""
    settings: tuple[tuple[str, str], ...] = ()

    @property
    def needs(self) -> frozenset[str]:
        return frozenset()

    def describe(self) -> str:
        rights = ", as superuser" if self.superuser else f", as member of role/{self.group}" if self.group else ""
        return f"let {self.subject} log in until {self.until}{rights}"


@dataclass(frozen=True, kw_only=True)
class DatabaseStep(SqlStep):
    """Base class of steps that set the owner of one database."""

    database: str
    owner: str

    @property
    def subject(self) -> str:
        return database_subject(self.database)

    @property
    def needs(self) -> frozenset[str]:
        return frozenset({role_subject(self.owner)})


@dataclass(frozen=True, kw_only=True)
class CreateDatabase(DatabaseStep):
    """``CREATE DATABASE``. If the database already exists, this step or the next pass changes its owner.

    With ``is_closed``, the owner and clients get it later (:mod:`pgherd.plan.databases.initialization`). With
    ``guests``, only they and the owner may connect, and there is no time at which ``PUBLIC`` may.
    """

    locale: DatabaseLocale = field(default_factory=DatabaseLocale)
    is_closed: bool = False
    guests: frozenset[str] | None = None

    @property
    def creates(self) -> str:
        return self.subject

    def describe(self) -> str:
        options = "".join(f", {name} {value}" for name, value in asdict(self.locale).items() if value)
        return f"create {self.subject}, owner {self.owner}{options}"


@dataclass(frozen=True, kw_only=True)
class AlterDatabaseOwner(DatabaseStep):
    """``ALTER DATABASE … OWNER TO``. The objects inside keep their owner, whose clients may still use them."""

    previous: str = ""
    """Empty for the cluster's superuser, which loses no privilege, and whose objects cannot be reassigned."""

    @property
    def impact(self) -> Impact:
        return Impact.OWNER if self.previous else Impact.NONE

    def describe(self) -> str:
        change = f"make {self.owner} the owner of {self.subject}"
        if not self.previous:
            return change
        statement = f"REASSIGN OWNED BY {readable_identifier(self.previous)} TO {readable_identifier(self.owner)}"
        return f"{change}; {self.previous} keeps its tables until you run there: {statement}"


@dataclass(frozen=True, kw_only=True)
class ContentStep(SqlStep):
    """Base class of steps that run inside one database."""

    database: str

    @property
    def inside(self) -> str:
        return self.database

    @property
    def subject(self) -> str:
        return database_subject(self.database)

    @property
    def needs(self) -> frozenset[str]:
        return frozenset({database_subject(self.database)})


@dataclass(frozen=True, kw_only=True)
class InstallLookup(ContentStep):
    """Install the poolers' password lookup function (:mod:`pgherd.desired.databases.pooler_lookup`).

    With ``drop_first``, the same transaction first drops the existing function, without cascading. The roles in
    ``intruders`` lose CREATE on the schema, and the superuser becomes its owner.
    """

    schema: str
    role: str
    source: str = field(default=SOURCE, repr=False)
    drop_first: bool = False
    intruders: tuple[str, ...] = ()

    @property
    def needs(self) -> frozenset[str]:
        return super().needs | {role_subject(self.role)}

    def describe(self) -> str:
        done = "replace" if self.drop_first else "install"
        return f"{done} the lookup function in {self.subject}, schema {self.schema}, for role/{self.role}"


@dataclass(frozen=True, kw_only=True)
class PublicationStep(ContentStep):
    """Base class of steps on one publication."""

    name: str

    @property
    def subject(self) -> str:
        return f"publication/{self.name}"


@dataclass(frozen=True, kw_only=True)
class CreatePublication(PublicationStep):
    """``CREATE PUBLICATION`` of inserts and updates; ``tables`` are (schema, table). One that exists is altered."""

    tables: tuple[tuple[str, str], ...]

    def describe(self) -> str:
        return f"create {self.subject} in database/{self.database} for {_listed(self.tables)}"


@dataclass(frozen=True, kw_only=True)
class AlterPublication(PublicationStep):
    """``ALTER PUBLICATION``: set the tables and the published operations."""

    tables: tuple[tuple[str, str], ...]

    def describe(self) -> str:
        return f"alter {self.subject} in database/{self.database}: publish {_listed(self.tables)}"


@dataclass(frozen=True, kw_only=True)
class DropPublication(PublicationStep):
    """``DROP PUBLICATION``. No data is deleted."""

    def describe(self) -> str:
        return f"drop {self.subject} in database/{self.database}"


def _listed(tables: tuple[tuple[str, str], ...]) -> str:
    return ", ".join(".".join(table) for table in tables)
