"""Prepared databases: their schemas, and the roles that own, write and read them (spec api 4.5, spec lifecycle 4.8).

Invariant: the same section gives the same result in the same order, whatever order its keys came in. An API server
sorts them, a file does not.

A database ``d`` has the roles ``d_owner``, ``d_writer`` and ``d_reader``, and a schema ``s`` with roles of its own has
``d_s_owner`` and so on. Each may have a login, with the suffix ``_user``. An owner may do what a writer may, and a
writer what a reader may, because each is a member of the next.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from pgherd.api.manifest.databases import PreparedDatabase as Section
from pgherd.api.manifest.databases import PreparedSchema as SchemaSection
from pgherd.api.types import DATABASE_NAME, SCHEMA_NAME
from pgherd.desired.context import Context
from pgherd.desired.per_context import per_context
from pgherd.desired.poolers.settings import pooler_user, poolers, reserved
from pgherd.errors import Fault
from pgherd.fields.paths import path_of

ADMINISTRATOR = "admin"
"""Role that may grant the owner roles. The Zalando operator writes this name, whatever ``team_admin_role`` says."""

_DEFAULT_SCHEMA = "data"
_LONGEST_NAME = 63


@dataclass(frozen=True)
class RoleSet:
    """The roles of one database or of one schema. ``logins``: each also exists with a login."""

    prefix: str
    logins: bool = False

    @property
    def owner(self) -> str:
        return f"{self.prefix}_owner"

    @property
    def reader(self) -> str:
        return f"{self.prefix}_reader"

    @property
    def writer(self) -> str:
        return f"{self.prefix}_writer"

    @property
    def owners(self) -> tuple[str, ...]:
        """Roles that create objects: the owner and its login role, if any."""
        return (self.owner, f"{self.owner}_user") if self.logins else (self.owner,)


@dataclass(frozen=True)
class PreparedSchema:
    """``roles`` is None for a schema that belongs to the owner of the database."""

    name: str
    roles: RoleSet | None


@dataclass(frozen=True)
class PreparedDatabase:
    """``extensions`` are (name, schema); ``secret_namespace`` is where the manifest wants the Secrets of the logins."""

    name: str
    roles: RoleSet
    schemas: tuple[PreparedSchema, ...]
    extensions: tuple[tuple[str, str], ...] = ()
    secret_namespace: str = ""

    @property
    def source(self) -> str:
        """The field of the manifest that describes it."""
        return path_of(("spec", "preparedDatabases", self.name))

    def owner_of(self, schema: PreparedSchema) -> str:
        return schema.roles.owner if schema.roles else self.roles.owner


@dataclass(frozen=True)
class PreparedRole:
    """A role of a prepared database. ``admin`` may grant it; ``path`` is its ``search_path``."""

    name: str
    login: bool
    member_of: tuple[str, ...]
    admin: str
    path: tuple[str, ...]
    owns: bool


@dataclass(frozen=True)
class Prepared:
    """The valid prepared databases, and the errors of skipped entries."""

    databases: tuple[PreparedDatabase, ...] = ()
    faults: tuple[Fault, ...] = ()


@per_context
def prepared_databases(ctx: Context) -> Prepared:
    """Return the prepared databases, sorted by name. An empty section means one database named after the cluster."""
    section = ctx.postgresql.spec.prepared_databases
    if section is None:
        return Prepared()
    if not section:
        section = {ctx.name.replace("-", "_"): Section()}
    taken = reserved(ctx) | ({pooler_user(ctx)} if poolers(ctx) else set())
    databases = []
    faults: list[Fault] = []
    for name, options in sorted(section.items()):
        path = path_of(("spec", "preparedDatabases", name))
        roles = RoleSet(name, bool(options.default_users))
        if fault := _name_fault(path, name, DATABASE_NAME, "a database name") or _role_fault(path, roles, taken):
            faults.append(fault)
            continue
        if "-" in name and (twin := name.replace("-", "_")) in section:
            faults.append(Fault(path, f"is skipped: its roles would take the Secrets of {twin}", "choose another name"))
            continue
        databases.append(
            PreparedDatabase(
                name=name,
                roles=roles,
                schemas=tuple(_schemas(name, options, taken, faults)),
                extensions=tuple(sorted((options.extensions or {}).items())),
                secret_namespace=options.secret_namespace or "",
            )
        )
    return Prepared(tuple(databases), tuple(faults))


def roles_of(database: PreparedDatabase) -> Iterator[PreparedRole]:
    """Yield the roles of the database, then those of its schemas."""
    path = tuple(schema.name for schema in database.schemas)
    yield from _roles(database.roles, ADMINISTRATOR, path)
    for schema in database.schemas:
        if schema.roles is not None:
            yield from _roles(schema.roles, database.roles.owner, (schema.name,))


def default_users(ctx: Context) -> Iterator[tuple[str, str | None]]:
    """Yield each login role and the namespace that the manifest wants its Secret in."""
    for database in prepared_databases(ctx).databases:
        for role in roles_of(database):
            if role.login:
                yield role.name, database.secret_namespace or None


def _roles(roles: RoleSet, admin: str, path: tuple[str, ...]) -> Iterator[PreparedRole]:
    kinds = (
        (roles.owner, (), admin),
        (roles.reader, (), roles.owner),
        (roles.writer, (roles.reader,), roles.owner),
    )
    for name, member_of, administrator in kinds:
        owns = name == roles.owner
        yield PreparedRole(name, False, member_of, administrator, path, owns)
        if roles.logins:
            yield PreparedRole(f"{name}_user", True, (name,), administrator, path, owns)


def _schemas(database: str, options: Section, taken: frozenset[str], faults: list[Fault]) -> Iterator[PreparedSchema]:
    for name, schema_options, field in _schema_sections(options):
        path = path_of(("spec", "preparedDatabases", database, *field))
        with_roles = schema_options.default_roles is not False
        roles = RoleSet(f"{database}_{name}", bool(schema_options.default_users)) if with_roles else None
        fault = _name_fault(path, name, SCHEMA_NAME, "a schema name")
        fault = fault or (_role_fault(path, roles, taken) if roles else None)
        if fault is None and (name.startswith("pg_") or name == "information_schema"):
            fault = Fault(path, "is skipped: the name belongs to PostgreSQL", "choose another name")
        if fault is not None:
            faults.append(fault)
        else:
            yield PreparedSchema(name, roles)


def _schema_sections(options: Section) -> Iterator[tuple[str, SchemaSection, tuple[str, ...]]]:
    """Yield each schema with its options and its field, in the order of the search path."""
    sections = dict(options.schemas or {_DEFAULT_SCHEMA: SchemaSection()})
    if first := options.default_schema:
        yield first, sections.pop(first, SchemaSection(defaultRoles=False)), ("defaultSchema",)
    for name, section in sorted(sections.items()):
        yield name, section, ("schemas", name)


def _name_fault(path: str, name: str, pattern: re.Pattern[str], meaning: str) -> Fault | None:
    if not pattern.fullmatch(name):
        characters = "letters, digits, _ and -" if pattern is DATABASE_NAME else "letters, digits and _"
        return Fault(path, f"is skipped: not {meaning}", f"use {characters}, with a letter or _ first")
    if len(name) > _LONGEST_NAME:
        return Fault(path, f"is skipped: longer than {_LONGEST_NAME} characters", "choose a shorter name")
    return None


def _role_fault(path: str, roles: RoleSet, taken: frozenset[str]) -> Fault | None:
    """Reject role names that PostgreSQL would truncate or that clash with a system role."""
    names = [role.name for role in _roles(roles, "", ())]
    longest = max(names, key=len)
    if len(longest) > _LONGEST_NAME:
        problem = f"is skipped: its role {longest} would be longer than {_LONGEST_NAME} characters"
        return Fault(path, problem, "choose a shorter name")
    if clashes := sorted(taken.intersection(names)):
        return Fault(path, f"is skipped: role {clashes[0]} belongs to the system", "choose another name")
    return None
