"""What can change between the copy and the handover although DDL is rejected, and replication does not carry.

Event triggers do not see roles and databases, so the handover compares and copies their properties.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from pgherd_instance.jobs.logical_upgrade import publisher
from pgherd_instance.jobs.logical_upgrade.publisher import connected
from pgherd_instance.replication import Session, properties
from pgherd_instance.replication.properties import Key, Kind

QUIET = "SET log_statement = none; SET log_min_error_statement = panic"
"""Keeps password hashes out of the log."""
VIEWS = "SELECT oid::regclass::text FROM pg_catalog.pg_class WHERE relkind = 'm' AND relispopulated ORDER BY 1"
NAMED = 3


def copy_properties(conninfo: str, source: str) -> list[str]:
    """Give the server at ``conninfo`` the roles and database properties of ``source``. Return what it refuses."""
    databases = sorted(publisher.databases(conninfo).keys() & publisher.databases(source).keys())
    with connected(source, "postgres") as ahead, connected(conninfo, "postgres") as behind:
        behind.execute(QUIET)
        refused: list[str] = []
        # A new owner changes the privileges, and a role can be dropped only after it has lost those.
        for _ in range(2):
            refused = [reason for database in ("", *databases) for reason in _copy(ahead, behind, database)]
    return refused


def _copy(ahead: Session, behind: Session, database: str) -> Iterator[str]:
    read = partial(properties.of_database, database=database) if database else properties.of_roles
    wanted, present = read(ahead), read(behind)
    changes = {key: wanted.get(key) for key in wanted.keys() | present.keys() if wanted.get(key) != present.get(key)}
    for key, value in properties.in_order(changes):
        if reason := properties.attempt(behind, properties.statement(key, value, database, behind.info.server_version)):
            yield f"{_subject(key, database)} cannot be changed in the other version: {reason}"


def _subject(key: Key, database: str) -> str:
    it = f"database {database}" if database else f"role {key.role or 'ALL'}"
    return it if key.kind is Kind.ROLE else f"the {key.kind} {key.name} of {it}".replace("  ", " ")


def note(conninfo: str) -> str:
    """Return the end of the check's report: the materialized views, whose refreshes are not replicated."""
    views = []
    for database in publisher.databases(conninfo):
        with connected(conninfo, database) as server:
            views += [f"{view} of database {database}" for (view,) in server.execute(VIEWS).fetchall()]
    more = f" and {len(views) - NAMED} more" if len(views) > NAMED else ""
    fix = f"refresh {', '.join(views[:NAMED])}{more} afterwards"
    return f". Materialized views keep their rows from the start of the upgrade, so {fix}" if views else ""
