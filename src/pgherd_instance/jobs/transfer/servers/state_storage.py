"""Stores the :mod:`state` of one database as text values by key, in the transfer's schema.

The state is written in the database's own transactions. So it is never ahead of the rows that it describes, even after
a crash or a failover. It has two forms:

* A copy has a table, because it records every object. It is converted just after the copy has opened, so that clients
  do not wait for that.
* A database that clients write to may have publications of all tables, and consumers that decode every table. Logical
  decoding skips the catalog, so there the state is in the bodies of functions. Every user can read those, so they hold
  no secret. Keys with the same text before a colon form a group, and a write replaces the function of its group.

Commit 01e084f5 had the table on both sides, with a password in it, and a second table that it replicated. That one
stays until the cleanup, because its changes may still be on their way.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import LiteralString

from psycopg import sql

from pgherd_instance.replication import Session
from pgherd_instance.replication.event_triggers import SERIALIZE

FORM = "SELECT to_regclass(%(name)s || '.state') IS NOT NULL, to_regprocedure(%(name)s || '.state()') IS NOT NULL"
TABLE: LiteralString = "CREATE TABLE {name}.state (key text PRIMARY KEY, value text NOT NULL)"
PUT: LiteralString = """
INSERT INTO {name}.state SELECT * FROM unnest(%s::text[], %s::text[])
ON CONFLICT (key) DO UPDATE SET value = excluded.value"""
FUNCTION: LiteralString = "CREATE OR REPLACE FUNCTION {function}() RETURNS void LANGUAGE sql AS {body}"
FUNCTIONS = "SELECT proname::text, prosrc FROM pg_proc WHERE pronamespace = to_regnamespace(%s)::oid AND "
COMMENT = "-- "
EARLIER_SECRET = "password"
"""Key that a stored table may still have. It must never reach a function's body."""


@dataclass(frozen=True)
class InTable:
    session: Session
    name: str

    def get(self, key: str) -> str:
        row = self.session.execute(self._sql("SELECT value FROM {name}.state WHERE key = %s"), (key,)).fetchone()
        return str(row[0]) if row else ""

    def starting_with(self, prefix: str) -> dict[str, str]:
        query = self._sql("SELECT key, value FROM {name}.state WHERE strpos(key, %s) = 1")
        return dict(self.session.execute(query, (prefix,)).fetchall())

    def put(self, values: Mapping[str, str]) -> None:
        self.session.execute(self._sql(PUT), (list(values), list(values.values())))

    def delete(self, key: str) -> None:
        self.session.execute(self._sql("DELETE FROM {name}.state WHERE key = %s"), (key,))

    def _sql(self, statement: LiteralString) -> sql.Composed:
        return sql.SQL(statement).format(name=sql.Identifier(self.name))


@dataclass(frozen=True)
class InCatalog:
    session: Session
    name: str

    def get(self, key: str) -> str:
        return self._read(_function_of(key)).get(key, "")

    def starting_with(self, prefix: str) -> dict[str, str]:
        functions = [_function_of(prefix)] if ":" in prefix else self.functions()
        return {key: value for one in functions for key, value in self._read(one).items() if key.startswith(prefix)}

    def put(self, values: Mapping[str, str]) -> None:
        with self.session.transaction():
            self.session.execute(SERIALIZE)
            for function in {_function_of(key) for key in values}:
                before = self._read(function)
                after = before | {key: value for key, value in values.items() if _function_of(key) == function}
                if after != before:
                    self.write(function, after)

    def delete(self, key: str) -> None:
        with self.session.transaction():
            self.session.execute(SERIALIZE)
            values = self._read(_function_of(key))
            if values.pop(key, None) is not None:
                self.write(_function_of(key), values)

    def functions(self) -> list[str]:
        return [name for name, _ in self.session.execute(FUNCTIONS + "proname ~ '^state'", (self.name,)).fetchall()]

    def write(self, function: str, values: Mapping[str, str]) -> None:
        body = COMMENT + json.dumps(values)
        self.session.execute(sql.SQL(FUNCTION).format(function=sql.Identifier(self.name, function), body=body))

    def _read(self, function: str) -> dict[str, str]:
        row = self.session.execute(FUNCTIONS + "proname = %s", (self.name, function)).fetchone()
        return dict(json.loads(row[1].removeprefix(COMMENT))) if row else {}


Storage = InTable | InCatalog


def find(session: Session, name: str) -> Storage | None:
    """Return the state of the transfer with this name, if the database has one."""
    ((has_table, has_function),) = session.execute(FORM, {"name": name}).fetchall()
    if has_table:
        return InTable(session, name)
    return InCatalog(session, name) if has_function else None


def create_table(session: Session, name: str) -> None:
    with session.transaction():
        for statement in ("CREATE SCHEMA IF NOT EXISTS {name}", TABLE):
            session.execute(sql.SQL(statement).format(name=sql.Identifier(name)))


def keep_in_catalog(session: Session, name: str) -> None:
    """Create an empty state in the catalog, or move the table's values there."""
    if isinstance(present := find(session, name), InCatalog):
        return
    schema = sql.Identifier(name)
    catalog = InCatalog(session, name)
    with session.transaction():
        values = {}
        if present:
            session.execute(sql.SQL("LOCK TABLE {}.state").format(schema))
            values = present.starting_with("")
            values.pop(EARLIER_SECRET, None)
            session.execute(sql.SQL("DROP TABLE {}.state").format(schema))
        else:
            session.execute(sql.SQL("CREATE SCHEMA IF NOT EXISTS {}").format(schema))
        catalog.write(_function_of(""), {})
        catalog.put(values)


def drop(session: Session, name: str) -> None:
    """Drop the state in one transaction. The schema stays."""
    with session.transaction():
        session.execute(sql.SQL("DROP TABLE IF EXISTS {0}.state, {0}.marks").format(sql.Identifier(name)))
        for function in InCatalog(session, name).functions():
            session.execute(sql.SQL("DROP FUNCTION {}()").format(sql.Identifier(name, function)))


def _function_of(key: str) -> str:
    group, colon, _ = key.partition(":")
    return f"state_{zlib.crc32(group.encode()):08x}" if colon else "state"
