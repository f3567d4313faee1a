"""Schemas and privileges of prepared databases (spec lifecycle 4.8, 4.9), and the extensions of all databases.

Default privileges apply per creating role, so every owner has its own entry. They are compared with the catalogs on
every observation. Roles and schemas added later therefore get the same privileges (spec lifecycle W-23).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from pgherd.desired.context import Context
from pgherd.desired.databases.databases import options_of
from pgherd.desired.databases.prepared import PreparedDatabase, PreparedSchema, RoleSet, prepared_databases
from pgherd.desired.databases.removal import named_databases
from pgherd.facts.databases.schemas import Creator, DefaultPrivilege, Kind

PUBLIC_SCHEMA = "public"

_READER = (
    (Kind.TABLES, "SELECT"),
    (Kind.SEQUENCES, "SELECT"),
    (Kind.FUNCTIONS, "EXECUTE"),
    (Kind.TYPES, "USAGE"),
)
_WRITER = (
    *((Kind.TABLES, privilege) for privilege in ("DELETE", "INSERT", "UPDATE")),
    *((Kind.SEQUENCES, privilege) for privilege in ("UPDATE", "USAGE")),
    (Kind.FUNCTIONS, "EXECUTE"),
    (Kind.TYPES, "USAGE"),
)


@dataclass(frozen=True)
class DesiredSchema:
    """``granted`` are (role, privilege)."""

    name: str
    owner: str
    granted: frozenset[tuple[str, str]]
    source: str


@dataclass(frozen=True)
class DesiredSchemas:
    """Desired schemas of one database. ``source`` is the field of the manifest that describes it."""

    source: str
    schemas: tuple[DesiredSchema, ...] = ()
    defaults: Mapping[Creator, frozenset[DefaultPrivilege]] = field(default_factory=dict)
    extensions: Mapping[str, str] = field(default_factory=dict)
    """The schema of each extension of a prepared database."""
    listed_extensions: tuple[str, ...] = ()
    """The extensions of ``spec.databaseOptions``, which are only created."""

    @property
    def extension_names(self) -> tuple[str, ...]:
        return (*self.extensions, *self.listed_extensions)

    @property
    def names(self) -> tuple[str, ...]:
        """Schemas to look up in the catalogs."""
        return tuple(sorted({*(schema.name for schema in self.schemas), *self.extensions.values()}))

    @property
    def creators(self) -> tuple[str, ...]:
        """Roles whose default privileges are looked up in the catalogs."""
        return tuple(sorted({creator.role for creator in self.defaults}))


def desired_schemas(ctx: Context) -> Mapping[str, DesiredSchemas]:
    """Return the desired schemas by database."""
    desired = {database.name: _schemas_of(ctx, database) for database in prepared_databases(ctx).databases}
    for name in sorted(named_databases(ctx)):
        options = options_of(ctx, name)
        if options and options.extensions:
            schemas = desired.get(name, DesiredSchemas(f"spec.databases.{name}"))
            desired[name] = replace(schemas, listed_extensions=tuple(options.extensions))
    return desired


def _schemas_of(ctx: Context, database: PreparedDatabase) -> DesiredSchemas:
    defaults: dict[Creator, frozenset[DefaultPrivilege]] = {}
    for owner, schema, privileges in _defaults(database):
        for role in _logins(ctx, owner):
            creator = Creator(role, schema)
            defaults[creator] = defaults.get(creator, frozenset()) | privileges
    return DesiredSchemas(
        source=database.source,
        schemas=tuple(_schema(database, schema) for schema in database.schemas),
        defaults=dict(sorted(defaults.items())),
        extensions=dict(database.extensions),
    )


def _logins(ctx: Context, owner: str) -> frozenset[str]:
    """Return the role and its rotated login, which owns the objects that it creates."""
    credential = ctx.credentials.get(owner)
    return frozenset({owner, credential.username} if credential is not None and credential.stored else {owner})


def _schema(database: PreparedDatabase, schema: PreparedSchema) -> DesiredSchema:
    owner = database.owner_of(schema)
    role_sets = (database.roles, schema.roles) if schema.roles else (database.roles,)
    granted = {(role, "USAGE") for roles in role_sets for role in (roles.reader, roles.writer)}
    if schema.name == PUBLIC_SCHEMA:
        # This schema already exists and users rely on its ownership, so the owner role only gets privileges on it.
        granted |= {(owner, "CREATE"), (owner, "USAGE")}
    return DesiredSchema(schema.name, owner, frozenset(granted), f"{database.source}.schemas")


def _defaults(database: PreparedDatabase) -> Iterator[tuple[str, str, frozenset[DefaultPrivilege]]]:
    """Return each owner's default privileges for readers and writers, per database and per schema."""
    everywhere = _privileges(database.roles, schemas=True)
    yield from ((owner, "", everywhere) for owner in database.roles.owners)
    for schema in database.schemas:
        owners = (schema.roles or database.roles).owners
        yield from ((owner, schema.name, _privileges(database.roles)) for owner in owners)
        if schema.roles is not None:
            creators = (*database.roles.owners, *owners)
            yield from ((owner, schema.name, _privileges(schema.roles)) for owner in creators)


def _privileges(roles: RoleSet, *, schemas: bool = False) -> frozenset[DefaultPrivilege]:
    """``schemas``: they may use future schemas, too."""
    use = ((Kind.SCHEMAS, "USAGE"),) if schemas else ()
    return frozenset(
        DefaultPrivilege(role, kind, privilege)
        for role, desired in ((roles.reader, _READER), (roles.writer, _WRITER))
        for kind, privilege in (*desired, *use)
    )
