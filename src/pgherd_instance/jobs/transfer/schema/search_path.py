"""Finds the ``search_path`` that a function with unqualified names relies on.

Replication, restores and the transfer's own sessions have none. The planner inlines the SQL functions in the indexes,
constraints and statistics of a table, so even a query that does not call such a function can fail.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, NamedTuple

import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer.servers.sides import Database

UNDEFINED = ("42883", "42P01", "42704")
"""The errors for a function or operator, a relation, and another object that is not found."""
WITHOUT_PATH = """
SELECT proname::text, (pg_identify_object(p.tableoid, p.oid, 0)).identity, pg_get_userbyid(proowner)::text,
  pronamespace::regnamespace::text,
  EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')
FROM pg_proc p WHERE p.oid >= 16384 AND strpos(%s, proname) > 0
  AND NOT EXISTS (SELECT FROM unnest(proconfig) setting WHERE setting ~ '^search_path=')
"""
PATH_OF_ROLE = """
SELECT coalesce((
  SELECT substr(setting, 13) FROM pg_db_role_setting s, unnest(setconfig) setting WHERE setting ~ '^search_path='
    AND setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = %s))
    AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
  ORDER BY setrole DESC, setdatabase DESC LIMIT 1), '"$user", public')
"""
SCHEMA_NAME = re.compile(r'"((?:[^"]|"")*)"|([^\s,"]+)')


class Function(NamedTuple):
    """A function without its own search_path. ``identity`` has its schema and arguments. ``schema`` is quoted."""

    name: str
    identity: str
    owner: str
    schema: str
    of_extension: bool


def failed_functions(database: Database, sqlstate: str | None, context: str | None) -> list[Function]:
    """Return the functions in the context of an error, if a missing search_path can have caused it."""
    if sqlstate not in UNDEFINED or not context:
        return []
    candidates = (Function(*row) for row in database.run(WITHOUT_PATH, context).fetchall())
    return [one for one in candidates if re.search(rf'(?<!\w){re.escape(one.name)}["(»]', context)]


def schemas_for(source: Database, function: Function) -> list[str]:
    """Return the search_path of the function's owner, followed by the function's schema."""
    path = SCHEMA_NAME.findall(f"{source.value(PATH_OF_ROLE, function.owner)}, {function.schema}")
    names = (quoted.replace('""', '"') or plain.lower() for quoted, plain in path)
    return list(dict.fromkeys(function.owner if name == "$user" else name for name in names if name))


def pinning_statement(source: Database, function: Function) -> str:
    """Return the statement that gives the function its own search_path."""
    path = sql.SQL(", ").join(schemas_for(source, function))
    return f"ALTER FUNCTION {function.identity} SET search_path = {path.as_string()}"


def fetch(database: Database, query: sql.Composed, table: sql.Identifier | None = None) -> list[tuple[Any, ...]]:
    """Return the rows of a query on the user's tables. Errors name the ``table``.

    The arguments of the query's own functions and operators must have their exact types. Otherwise an object in a
    user's schema could be a better match than that in ``pg_catalog``.
    """
    schemas: list[str] = []
    while True:
        try:
            with database.naming_errors(table), database.session.transaction():
                if schemas:
                    return _fetch_planned_with(database, query, schemas)
                return database.session.execute(query).fetchall()
        except psycopg.ProgrammingError as error:
            functions = failed_functions(database, error.sqlstate, error.diag.context)
            missing = [name for one in functions for name in schemas_for(database, one) if name not in schemas]
            if not missing:
                raise
            schemas += missing


def _fetch_planned_with(database: Database, query: sql.Composed, schemas: Sequence[str]) -> list[tuple[Any, ...]]:
    """Plan the query with these schemas, and run it without them, because they change the text of a ``regclass``."""
    database.run("SET LOCAL search_path = pg_catalog, {schemas}", schemas=sql.SQL(", ").join(schemas))
    database.run("DECLARE planned NO SCROLL CURSOR FOR {query}", query=query)
    database.run("SET LOCAL search_path = pg_catalog")
    return database.run("FETCH ALL FROM planned; CLOSE planned").fetchall()
