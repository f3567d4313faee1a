"""Creates the database that receives a copy."""

from __future__ import annotations

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.check_database import LOCALE
from pgherd_instance.jobs.transfer.sides import Link

PROVIDERS = {"i": "LOCALE_PROVIDER icu ICU_LOCALE {}", "b": "LOCALE_PROVIDER builtin BUILTIN_LOCALE {}", "c": ""}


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
