"""Finds the objects that logical replication omits or disturbs. :mod:`publishable` checks the tables' keys."""

from __future__ import annotations

from psycopg import sql

from pgherd_instance.replication import Session

UNSUPPORTED_EXTENSIONS = ("citus", "timescaledb")
"""These extensions store data in ways that a publication does not cover."""
FIRING = """
SELECT n.nspname, c.relname, t.tgname
FROM pg_trigger AS t JOIN pg_class AS c ON c.oid = t.tgrelid JOIN pg_namespace AS n ON n.oid = c.relnamespace
WHERE t.tgenabled IN ('A', 'R') AND NOT t.tgisinternal AND coalesce(c.oid = ANY (%s::oid[]), true) ORDER BY 1, 2, 3
"""


def firing_triggers(session: Session, tables: list[int] | None = None) -> list[tuple[str, str]]:
    """Return the triggers that fire for replicated rows, as "TRIGGER of TABLE" with the statement that ends this.

    ``tables`` are OIDs. The default is all tables.
    """
    change = sql.SQL("ALTER TABLE {} ENABLE TRIGGER {}")
    return [
        (f"{name} of {schema}.{table}", change.format(sql.Identifier(schema, table), sql.Identifier(name)).as_string())
        for schema, table, name in session.execute(FIRING, (tables,)).fetchall()
    ]


def count_large_objects(session: Session) -> int:
    return int(session.execute("SELECT count(*) FROM pg_largeobject_metadata").fetchall()[0][0])


def extensions(session: Session) -> list[str]:
    return [name for (name,) in session.execute("SELECT extname FROM pg_extension ORDER BY 1").fetchall()]
