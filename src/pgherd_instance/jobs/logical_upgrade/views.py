"""Finds the materialized views that were refreshed, and refreshes them in the other version.

Logical replication omits their rows, and no statement can copy them. PostgreSQL records each refresh itself, also a
concurrent one: it replaces the view's row in ``pg_class``. So does GRANT, and therefore the view's own rows decide.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import LiteralString, NamedTuple

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.servers.sides import Database

VIEWS: LiteralString = """
SELECT n.nspname, c.relname, c.xmin::text, c.relispopulated
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'm' ORDER BY c.oid
"""
CONTENT: LiteralString = "SELECT (count(*), sum(xmin::text::bigint))::text FROM {view}"
UNPOPULATED = "unpopulated"
# The session has its own search path from the start, which hides that of clients.
SETTINGS: LiteralString = """
SELECT name, CASE WHEN name <> 'search_path' THEN reset_val ELSE coalesce(
  (SELECT substr(one, length('search_path=') + 1) FROM pg_db_role_setting, unnest(setconfig) one
   WHERE setrole = 0 AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
     AND starts_with(one, 'search_path=') ORDER BY setdatabase DESC LIMIT 1),
  (SELECT setting FROM pg_file_settings WHERE name = 'search_path' ORDER BY seqno DESC LIMIT 1), boot_val) END
FROM pg_settings WHERE lower(name) IN ('search_path', 'timezone', 'datestyle', 'intervalstyle', 'lc_monetary',
  'lc_numeric', 'lc_time', 'extra_float_digits', 'bytea_output', 'xmloption', 'row_security', 'array_nulls',
  'default_text_search_config', 'work_mem')
"""
# No other statement of the superuser may run with a search path that the database's owner has chosen.
REFRESH: LiteralString = """
SELECT set_config(key, value, true) FROM json_each_text({settings});
REFRESH MATERIALIZED VIEW {view} WITH {rows}; SET LOCAL search_path = pg_catalog
"""


class ViewState(NamedTuple):
    """``version`` is that of the view's row in ``pg_class``. ``content`` changes if a refresh writes rows."""

    parts: tuple[str, str]
    version: str
    content: str


def read(database: Database, known: Mapping[str, ViewState] | None) -> dict[str, ViewState]:
    """Return the state of each view by its name, older views first.

    With ``known``, other views are left out, and only those are read whose row in ``pg_class`` has changed.
    """
    found = {}
    for schema, relation, version, is_populated in database.run(VIEWS).fetchall():
        view = sql.Identifier(schema, relation)
        state = (known or {}).get(view.as_string())
        if state is None and known is not None:
            continue
        if state is None or state.version != version:
            try:
                content = database.value(CONTENT, view=view) if is_populated else UNPOPULATED
            except (errors.LockNotAvailable, errors.UndefinedTable, errors.ObjectNotInPrerequisiteState):
                content = f"unknown in {version}"  # a client is changing it
            state = ViewState((schema, relation), version, content)
        found[view.as_string()] = state
    return found


def client_settings(database: Database) -> dict[str, str]:
    """Return the settings on which the rows of a view depend. A private server does not have the cluster's."""
    return dict(database.run(SETTINGS).fetchall())


def refresh(database: Database, state: ViewState, settings: Mapping[str, str], seconds: float) -> None:
    """Repeat the refresh that has led to ``state``. Raises psycopg.Error."""
    limits = {"lock_timeout": "0", "statement_timeout": f"{max(1, 1000 * seconds):.0f}"}
    rows = sql.SQL("NO DATA" if state.content == UNPOPULATED else "DATA")
    with database.session.transaction():
        for limit in limits.items():
            database.run("SELECT set_config(%s, %s, true)", *limit)
        database.run(REFRESH, settings=sql.Literal(json.dumps(settings)), view=sql.Identifier(*state.parts), rows=rows)
