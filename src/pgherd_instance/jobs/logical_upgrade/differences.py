"""What can change between the copy and the handover although DDL is rejected, and replication does not carry.

Event triggers do not see roles, databases, ``ALTER SYSTEM`` and replication origins, so the handover copies them.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from functools import partial
from typing import Any, LiteralString

import psycopg
from psycopg import sql

from pgherd_instance.jobs.logical_upgrade import publisher
from pgherd_instance.jobs.logical_upgrade.publisher import connected
from pgherd_instance.replication import Session, properties
from pgherd_instance.replication.properties import Key, Kind

logger = logging.getLogger(__name__)

QUIET = "SET log_statement = none; SET log_min_error_statement = panic"
"""Keeps password hashes out of the log."""
ALTERED = "SELECT name, setting FROM pg_file_settings WHERE sourcefile ~ '/postgresql.auto.conf$' ORDER BY seqno"
KNOWS = "SELECT strpos(%(name)s, '.') > 0 OR current_setting(%(name)s, true) IS NOT NULL"
# Each subscription has an origin with such a name.
ORIGINS = """
SELECT roname, pg_replication_origin_progress(roname, false)::text FROM pg_replication_origin
WHERE roname !~ '^pg_[0-9]+'
"""


def copy_properties(conninfo: str, source: str, *, is_trial: bool = False) -> list[str]:
    """Give the server at ``conninfo`` the roles and database properties of ``source``. Return what it refuses.

    A trial changes nothing. It drops no role, because that role's objects get their new owner only in the handover.
    """
    databases = sorted(publisher.databases(conninfo).keys() & publisher.databases(source).keys())
    with connected(source, "postgres") as ahead, connected(conninfo, "postgres") as behind:
        behind.execute(QUIET)
        refused: list[str] = []
        with behind.transaction(force_rollback=True) if is_trial else contextlib.nullcontext():
            # A new owner changes the privileges, and a role can be dropped only after it has lost those.
            for _ in range(2):
                refused = [one for name in ("", *databases) for one in _copy(ahead, behind, name, drops=not is_trial)]
    return refused


def _copy(ahead: Session, behind: Session, database: str, *, drops: bool) -> Iterator[str]:
    read = partial(properties.of_database, database=database) if database else properties.of_roles
    wanted, present = read(ahead), read(behind)
    changes = {key: wanted.get(key) for key in wanted.keys() | present.keys() if wanted.get(key) != present.get(key)}
    for key, value in properties.in_order(changes):
        if key.kind is Kind.ROLE and value is None and not drops:
            continue
        if reason := properties.attempt(behind, properties.statement(key, value, database, behind.info.server_version)):
            yield f"{_subject(key, database)} cannot be changed in the other version: {reason}"


def _subject(key: Key, database: str) -> str:
    it = f"database {database}" if database else f"role {key.role or 'ALL'}"
    return it if key.kind is Kind.ROLE else f"the {key.kind} {key.name} of {it}".replace("  ", " ")


def copy_parameters(conninfo: str, source: str) -> None:
    """Repeat ``ALTER SYSTEM``. As in any upgrade, a parameter stays behind if the other version refuses it."""
    with connected(source, "postgres") as ahead, connected(conninfo, "postgres") as behind:
        behind.execute(QUIET)
        wanted, present = _by_name(ahead, ALTERED), _by_name(behind, ALTERED)
        for name in sorted({name for name, _ in wanted.items() ^ present.items()}):
            change = sql.SQL("ALTER SYSTEM RESET {}").format(sql.Identifier(name))
            if name in wanted:
                value = properties.literals(name, wanted[name])
                change = sql.SQL("ALTER SYSTEM SET {} TO {}").format(sql.Identifier(name), value)
            elif ahead.execute(KNOWS, {"name": name}).fetchone() != (True,):
                continue
            try:
                behind.execute(change)
            except psycopg.DatabaseError as error:
                if behind.broken:
                    raise
                logger.warning("the other version refuses ALTER SYSTEM for %s (SQLSTATE %s)", name, error.sqlstate)


def copy_origins(conninfo: str, source: str) -> None:
    """Copy the replication origins that clients have created, with their positions. ``pg_upgrade`` omits them."""
    with connected(source, "postgres") as ahead, connected(conninfo, "postgres") as behind:
        wanted, present = _by_name(ahead, ORIGINS), _by_name(behind, ORIGINS)
        for name, _ in present.items() - wanted.items():
            behind.execute("SELECT pg_replication_origin_drop(%s)", (name,))
        for name, position in wanted.items() - present.items():
            behind.execute("SELECT pg_replication_origin_create(%s)", (name,))
            if position is not None:
                behind.execute("SELECT pg_replication_origin_advance(%s, %s::pg_lsn)", (name, position))


def _by_name(server: Session, query: LiteralString) -> dict[str, Any]:
    return dict(server.execute(query).fetchall())
