"""Tells this transfer's databases from those that another transfer works on or has left. It changes nothing."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import psycopg
from psycopg import sql

import pgjobs
from pgherd_instance.jobs.transfer.servers.sides import Database, Server, first_line
from pgherd_instance.postgres.obstacles import Obstacle, in_database
from pgherd_instance.system.errors import InstanceError
from pgjobs.transfer import PREFIX, TransferRequest

# Only the catalog is read, because another user may own the schema. A closed fence raises that error.
OTHERS = """
SELECT n.nspname::text, EXISTS (
  SELECT FROM pg_proc WHERE pronamespace = n.oid AND proname = 'fence'
    AND strpos(prosrc, 'read_only_sql_transaction') > 0)
FROM pg_namespace n WHERE strpos(n.nspname, %s) = 1 AND n.nspname <> %s ORDER BY 1
"""


def obstacles_at_source(source: Database) -> Iterator[Obstacle]:
    """Refuse a source that is closed.

    A database that another transfer has closed has a newer copy elsewhere, or is an unfinished copy itself.
    """
    for schema, is_closed in source.run(OTHERS, PREFIX, source.server.name).fetchall():
        if is_closed:
            reopen = sql.SQL("SET {0} = off; ALTER DATABASE {1} RESET {0}; DROP SCHEMA {2} CASCADE").format(
                sql.SQL("default_transaction_read_only"), sql.Identifier(source.name), sql.Identifier(schema)
            )
            yield Obstacle(
                f"another import or export has closed {source}, so its current rows are elsewhere",
                "name only the other databases with --database; or, if that move has ended and its result is not used, "
                + in_database(source.name, reopen.as_string()),
            )


def findings_at_target(source: Database, target: Database) -> Iterator[Obstacle | str]:
    """Check a target that exists already.

    A cancellation drops the target, so it must not be another transfer's, even if that has no table yet.
    """
    if not target.exists() or target.has_state():
        return
    if target.run(OTHERS, PREFIX, target.server.name).fetchone():
        fix = f"choose another name: --database {source.name}=NAME"
        yield Obstacle(f"{target} belongs to another import or export", fix)
    else:
        yield f"{target} exists already. It receives the copy, and --cancel drops it"


def answer(request: pgjobs.Request) -> list[str]:
    """Return the databases of the URL's server that have objects of the request's transfer."""
    given = request.arguments_as(TransferRequest)
    server = Server.of_url(given, Path(), f"{given.name}_find")
    try:
        return [database.name for database in server.databases()]
    except psycopg.Error as error:
        raise InstanceError(f"cannot read {server}: {first_line(error)}") from None
