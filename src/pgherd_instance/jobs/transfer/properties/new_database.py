"""Creates the database that receives a copy, and gives it the properties that a dump of its objects lacks."""

from __future__ import annotations

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.properties import ledger
from pgherd_instance.jobs.transfer.properties.ledger import Ledger, Outcome
from pgherd_instance.jobs.transfer.properties.server_settings import Settings
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.replication import limits, properties
from pgherd_instance.replication.properties import Key, Kind, Properties
from pgjobs.guests import GUESTS, encode_guests
from pgjobs.transfer import PREFIX

LOCALE = """
SELECT pg_encoding_to_char(encoding), datcollate::text, datctype::text, coalesce(j ->> 'datlocprovider', 'c'),
  coalesce(j ->> 'datlocale', j ->> 'daticulocale', '')
FROM pg_database d, to_jsonb(d) j WHERE datname = %s
"""
PROVIDERS = {"i": "LOCALE_PROVIDER icu ICU_LOCALE {}", "b": "LOCALE_PROVIDER builtin BUILTIN_LOCALE {}", "c": ""}
OWNER = Key(Kind.OWNER)
PUBLIC_OWNER = Key(Kind.OWNER, name="public")
READ_ONLY = Key(Kind.SETTING, name="default_transaction_read_only")
"""The fence sets and resets it."""
LIMIT = Key(Kind.ATTRIBUTE, name="CONNECTION LIMIT")
NO_CONNECT = Key(Kind.REVOCATION, name="CONNECT")
CONNECTIONS = 10
"""Connections that a transfer needs. A database's limit applies to them unless they are a superuser's."""
SCHEMA_OWNER = "SELECT pg_get_userbyid(nspowner)::text FROM pg_namespace WHERE nspname = 'public'"
POWERFUL = "SELECT rolname FROM pg_roles WHERE rolsuper OR rolreplication AND rolname <> current_user"


def create_database(link: Link) -> None:
    """Create the target with the source's encoding, and with its locale if the server has that."""
    encoding, collation, ctype, provider, locale = link.source.run(LOCALE, link.source.name).fetchall()[0]
    plain = sql.SQL("LC_COLLATE {} LC_CTYPE {} ").format(collation, ctype)
    locales = (
        plain + sql.SQL(PROVIDERS[provider]).format(locale),
        plain,
        sql.SQL(""),
        sql.SQL("LC_COLLATE 'C' LC_CTYPE 'C'"),
    )
    create = sql.SQL("CREATE DATABASE {} TEMPLATE template0 ENCODING {} {}")
    with link.target.server.connect() as session:
        for options in locales:
            try:
                session.execute(create.format(sql.Identifier(link.target.name), encoding, options))
                return
            except (errors.WrongObjectType, errors.InvalidParameterValue, errors.FeatureNotSupported):
                if options is locales[-1]:
                    raise


def read(side: Database) -> Properties:
    """Return the properties of the database, without those that a transfer needs for itself."""
    found = properties.of_database(side.session, side.name)
    if side.state.fence_token.get():
        found.pop(READ_ONLY, None)
    return {key: value for key, value in found.items() if not key.role.startswith(PREFIX)}


def copy_properties(link: Link, settings: Settings | None = None) -> Outcome:
    """Copy the owner, privileges, settings, comment and limit of the database. The roles must exist."""
    target = link.target
    found = read(link.source)
    refusals = _copy_owners(link, found[OWNER])
    moving = (settings or Settings.of(link)).moving
    wanted = {Key(Kind.SETTING, name=name): value for name, value in moving.items()} | found
    if target.session.info.parameter_status("is_superuser") != "on":
        if NO_CONNECT in wanted:
            wanted.setdefault(Key(Kind.PRIVILEGE, target.session.info.user, "CONNECT"), "")
        if int(wanted.get(LIMIT, CONNECTIONS)) < CONNECTIONS:
            del wanted[LIMIT]
    powerful = {name for (name,) in target.run(POWERFUL).fetchall()}
    wanted = {
        key: value
        for key, value in wanted.items()
        if key not in (OWNER, READ_ONLY) and not (key.kind is Kind.SETTING and key.role in powerful)
    }
    for key in [key for key in wanted if key.kind is Kind.SETTING and not key.role and key.name in limits.PARSING]:
        if wanted[key] != limits.PARSING[key.name]:
            refusals[key] = "it would change the copied rows"
            del wanted[key]
    record = Ledger(
        target, target.name, ledger.decode(target.state.property_ledger.get()), target.state.property_ledger.set
    )
    refusals |= record.apply({**_admission(link), **wanted}, read(target))
    return Outcome(found, read(target), refusals, frozenset(record.previous))


def _admission(link: Link) -> dict[Key, None]:
    """Keep the source's clients able to connect, and return the properties that the target must lose for that.

    A target that an operator has closed to PUBLIC opens unless the source is closed too. In the copy of such a source,
    this cluster's operator goes on admitting its roles.
    """
    source, target = link.source, link.target
    if properties.has_guests(target.session, target.name):
        return {NO_CONNECT: None}
    if target.server.is_local and properties.has_guests(source.session, source.name):
        target.session.execute(properties.statement(Key(Kind.SETTING, name=GUESTS), encode_guests(()), target.name, 0))
    return {}


def _copy_owners(link: Link, owner: str) -> dict[Key, str]:
    """Copy the owners of the database and of ``public``, and return the refusals.

    A database that existed keeps its owner. Before version 15, pg_dump omits the owner of the schema ``public``.
    """
    target = link.target
    changes = {}
    if target.state.was_created.get() and read(target)[OWNER] != owner:
        changes[OWNER] = owner
    old = link.source.value(SCHEMA_OWNER)
    new = target.value(SCHEMA_OWNER)
    if target.major < 15 and old and new and old != new:
        changes[PUBLIC_OWNER] = old
    statements = {key: properties.statement(key, role, target.name, 0) for key, role in changes.items()}
    return {
        key: reason
        for key, statement in statements.items()
        if (reason := properties.attempt(target.session, statement))
    }
