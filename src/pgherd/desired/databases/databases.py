"""Desired databases and their owners (spec lifecycle 4.7)."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from pgherd.api.manifest.database_options import DatabaseOptions, InitSql, LocaleOptions
from pgherd.api.types import DATABASE_NAME
from pgherd.desired.context import Context
from pgherd.desired.databases.guests import Guests, desired_guests
from pgherd.desired.databases.prepared import prepared_databases
from pgherd.desired.databases.roles import DesiredRoles
from pgherd.desired.poolers.settings import reserved
from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import DatabaseLocale
from pgherd.facts.records.inheritance import EarlierDefault
from pgherd.fields.suggestions import nearest

_LONGEST_NAME = 63


@dataclass(frozen=True)
class DesiredDatabase:
    """One database. ``source`` is the field of the manifest that names it. The rest applies only to its creation."""

    name: str
    owner: str
    source: str
    locale: DatabaseLocale = field(default_factory=DatabaseLocale)
    init_sql: tuple[InitSql, ...] = ()
    has_extensions: bool = False


@dataclass(frozen=True)
class DesiredDatabases:
    """The valid databases, and the errors of skipped entries. Without ``guests``, new ones are open to PUBLIC."""

    databases: tuple[DesiredDatabase, ...]
    faults: tuple[Fault, ...] = ()
    guests: Guests | None = None


def similar_role(name: str, roles: DesiredRoles) -> str:
    """The role that a misspelt name was probably meant for; empty when none is similar."""
    return nearest(name, roles.roles)


def desired_databases(ctx: Context, roles: DesiredRoles) -> DesiredDatabases:
    """Return the databases of ``spec.databases``, then the prepared ones.

    Entries with an invalid name or unknown owner are skipped. For a database in both sections, ``spec.databases`` sets
    the owner. Problems of prepared databases are warnings (:mod:`pgherd.desired.advice.databases`).
    """
    databases = []
    faults = []
    for name, owner in (ctx.postgresql.spec.databases or {}).items():
        path = f"spec.databases.{name}"
        if not DATABASE_NAME.fullmatch(name):
            faults.append(Fault(path, "not a database name", "use letters, digits, _ and -, with a letter or _ first"))
        elif len(name) > _LONGEST_NAME:
            faults.append(Fault(path, f"longer than {_LONGEST_NAME} characters", "choose a shorter name"))
        elif owner not in roles.roles and owner in reserved(ctx):
            fix = "choose another owner, or remove the name from the option protected_role_names"
            faults.append(Fault(path, "the owner is a protected name, which spec.users cannot create", fix, owner))
        elif owner not in roles.roles:
            fix = f"add {owner} to spec.users"
            similar = similar_role(owner, roles)
            fix = f"did you mean {similar}? Otherwise {fix}" if similar else fix
            faults.append(Fault(path, "the owner is not a role of this cluster", fix, owner))
        else:
            databases.append(DesiredDatabase(name, owner, path))
    named = {database.name for database in databases}
    databases += [
        DesiredDatabase(database.name, database.roles.owner, database.source)
        for database in prepared_databases(ctx).databases
        if database.name not in named
    ]
    guests = None if ctx.inherited.keeps(EarlierDefault.OPEN_DATABASES) else desired_guests(ctx)
    return DesiredDatabases(tuple(_with_options(ctx, database) for database in databases), tuple(faults), guests)


def locale_of(options: LocaleOptions) -> DatabaseLocale:
    collate, ctype = (own or options.locale or "" for own in (options.lc_collate, options.lc_ctype))
    icu, builtin = options.icu_locale or "", options.builtin_locale or ""
    return DatabaseLocale(options.encoding or "", collate, ctype, icu, builtin)


def unsupported(locale: DatabaseLocale, major: int) -> str:
    """Return why this major version cannot create such a database; empty if it can."""
    for name, value, since in (("icuLocale", locale.icu, 15), ("builtinLocale", locale.builtin, 17)):
        if value and major < since:
            return f"{name} needs PostgreSQL {since}; use locale, or upgrade first"
    return ""


def options_of(ctx: Context, database: str) -> DatabaseOptions | None:
    """Return the options that apply. A database that an import may fill takes locale and content from its source."""
    spec = ctx.postgresql.spec
    moved = () if spec.import_ is None else spec.import_.databases or (database,)
    if any(entry.rpartition("=")[2] == database for entry in moved):
        return None
    return (spec.database_options or {}).get(database)


def _with_options(ctx: Context, database: DesiredDatabase) -> DesiredDatabase:
    options = options_of(ctx, database.name)
    if options is None:
        return database
    scripts = tuple(options.init_sql or ())
    return replace(database, locale=locale_of(options), init_sql=scripts, has_extensions=bool(options.extensions))
