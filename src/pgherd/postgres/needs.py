"""Reads what a server's data needs from the image: extension versions, libraries, sort orders and a minor version.

A need is optional if the cluster would work as well without it as it does now. That is the case if the present image
lacks it too, if it is an extension without a library, or if the image created the extension for its own use.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from itertools import starmap

from pgherd.errors import DatabaseError
from pgherd.postgres.connection import Address, Connection, connect, fetch
from pgherd.postgres.extension_uses import DATABASES, LOADED, RUNNING
from pgjobs.image_needs import Need, Needs
from pgjobs.older_servers import VERSIONED_COLUMN, first_with_column_versions
from pgjobs.server_versions import ServerVersion
from pgjobs.sort_order import IN_USE, RECORD, Collation, SortOrder
from pgjobs.spilo_objects import LOGINS, ONLY_SPILO_USES_LOGINS, ONLY_SPILO_USES_PYTHON, PYTHON

OF_THE_IMAGE = frozenset(
    {"file_fdw", "pg_auth_mon", "pg_cron", "pg_mon", "pg_stat_kcache", "pg_stat_statements", "set_user"}
)
"""Extensions that pgherd's image and Spilo create where they have them."""
_INSTALLED = "SELECT pg_ls_dir(setting) FROM pg_config WHERE name = 'PKGLIBDIR'"
_LOCALES = """
SELECT 'database ' || datname, datcollate::text, datctype::text, to_jsonb(d) ->> 'datlocprovider' = 'i'
FROM pg_database AS d WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1
"""
_EXTENSIONS = """
SELECT extname::text, extversion, extname IN (SELECT name FROM pg_available_extensions()) FROM pg_extension ORDER BY 1
"""
_LIBRARIES = """
SELECT DISTINCT probin, coalesce(extname::text, '') FROM pg_proc
    LEFT JOIN pg_depend ON classid = 'pg_proc'::regclass AND objid = pg_proc.oid AND deptype = 'e'
    LEFT JOIN pg_extension ON pg_extension.oid = refobjid
WHERE probin IS NOT NULL ORDER BY 1, 2
"""


async def read_needs(address: Address) -> Needs:
    """Read every database. One that refuses is reported as unchecked. Raises Unreachable or DatabaseError."""
    async with connect(address, without_timescale=True) as connection:
        installed = {name.removesuffix(".so") for (name,) in await fetch(connection, _INSTALLED)}
        needs = list(_locales(await fetch(connection, _LOCALES)))
        for user, names in await fetch(connection, LOADED):
            # The new image chooses its own list of preloaded libraries.
            listed = filter(None, (name.strip(' "') for name in names.split(",") if user != RUNNING))
            needs += [_library(name, user, installed) for name in listed]
        databases = [name for (name,) in await fetch(connection, DATABASES)]
    unchecked, writer = [], None
    orders: dict[Collation, SortOrder] = {}
    for database in databases:
        try:
            async with connect(replace(address, database=database), without_timescale=True) as connection:
                needs += await _inside(connection, f"database {database}", installed)
                writer = writer or await _writer(connection)
                orders |= await _sort_orders(connection, known=orders)
        except DatabaseError as error:
            unchecked.append(f"database {database} was not read: {error}")
    is_complete = not unchecked
    unchecked += [f"{need}, which is not part of the image" for need in needs if need.name.startswith("/")]
    entries = _distinct(need for need in needs if not need.name.startswith("/"))
    return Needs(entries, tuple(unchecked), writer, tuple(orders.values()), is_complete)


async def _inside(connection: Connection, user: str, installed: Collection[str]) -> list[Need]:
    extensions, libraries = await fetch(connection, _EXTENSIONS), await fetch(connection, _LIBRARIES)
    unused = set(OF_THE_IMAGE)
    if any(name == "pg_cron" for name, _, _ in extensions) and await fetch(connection, "SELECT FROM cron.job LIMIT 1"):
        unused.remove("pg_cron")
    disposable = await _disposable(connection, {name for name, _, _ in extensions})
    unused |= disposable
    with_code = {extension for _, extension in libraries} - unused
    return [
        *(
            Need("extension", name, user, version, optional=not is_available or name not in with_code)
            for name, version, is_available in extensions
            if name not in disposable
        ),
        *(_library(name, user, installed) for name, extension in libraries if extension not in unused),
    ]


async def _disposable(connection: Connection, extensions: Collection[str]) -> set[str]:
    """Return the extensions that only Spilo uses. An image that lacks them drops them, so they are no need."""
    queries = {PYTHON: ONLY_SPILO_USES_PYTHON, LOGINS: ONLY_SPILO_USES_LOGINS}
    return {name for name, query in queries.items() if name in extensions and await fetch(connection, query)}


async def _sort_orders(connection: Connection, known: Collection[Collation]) -> dict[Collation, SortOrder]:
    orders = {}
    in_use = await connection.execute(IN_USE)
    for collation in starmap(Collation, await in_use.fetchall()):
        if collation not in known:
            sorting = await connection.execute(collation.sorting().encode())
            ((digest, is_new),) = await sorting.fetchall()
            ((record,),) = await fetch(connection, RECORD)
            is_recorded = json.dumps(collation.key) in (record or "")
            orders[collation] = SortOrder(connection.info.dbname, collation, digest, is_new, is_recorded)
    return orders


async def _writer(connection: Connection) -> ServerVersion | None:
    """Return the lowest version that can have written the catalogs, if they show one."""
    has_versions = await fetch(connection, VERSIONED_COLUMN)
    return first_with_column_versions(connection.info.server_version // 10000) if has_versions else None


def _library(name: str, user: str, installed: Collection[str]) -> Need:
    name = name.removeprefix("$libdir/").removesuffix(".so")
    return Need("library", name, user, optional=name not in installed)


def _locales(rows: Iterable[tuple[str, ...]]) -> Iterator[Need]:
    for user, collation, character_type, uses_icu in rows:
        yield from (Need("locale", name, user) for name in (collation, character_type))
        if uses_icu:
            yield Need("collation provider", "icu", user)


def _distinct(needs: Iterable[Need]) -> tuple[Need, ...]:
    """Keep the first user of each need, and prefer one for which it is not optional."""
    first: dict[tuple[str, str, str], Need] = {}
    for need in sorted(needs, key=lambda need: need.optional):
        first.setdefault((need.kind, need.name, need.version), need)
    return tuple(first.values())
