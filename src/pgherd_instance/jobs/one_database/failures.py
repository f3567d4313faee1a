"""Words the error of a statement in a loaded file, with its fix."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Sequence

import psycopg

from pgherd_instance.postgres import sessions
from pgjobs.dumps import cures
from pgjobs.dumps.adaptation import created_extension
from pgjobs.dumps.scripts import Statement

REPLACE = "use an empty database, or pass --replace to drop all that this one holds"
AS_SUPERUSER = (
    "only a superuser can load this. If you trust the file, load it with pgherd psql, "
    'as in "Extensions that need a superuser" in the manual\'s "Dump and load a database"'
)
_DENIED = re.compile(r"permission denied for (schema|table|sequence|language|foreign-data wrapper) (.+)")
_MISSING = ("42883", "42704", "42P01", "3F000")
_EXISTS = ("42P07", "42710", "42723")


def beginning(statement: Statement) -> str:
    """Return the start of the statement, up to its first value."""
    return re.split(r"[\n('$\udc80-\udcff]", statement.text[:70])[0].strip()


def explained(
    statement: Statement, error: psycopg.Error, *, was_empty: bool, of_extensions: Collection[str] = ()
) -> str:
    """``of_extensions`` are the names of the schemas, tables and sequences that belong to extensions."""
    message = error.diag.message_primary or sessions.message(error)
    sqlstate = error.sqlstate or ""
    row = re.match(r"COPY .*?, line (\d+)", error.diag.context or "")
    line = statement.line + (int(row[1]) if row else 0)
    fix = cures.in_manifest(statement, sqlstate, message) or _fix(statement, sqlstate, message, was_empty=was_empty)
    denied = _DENIED.fullmatch(message)
    if denied and (denied[1] in ("language", "foreign-data wrapper") or denied[2] in of_extensions):
        fix = AS_SUPERUSER
    function = re.search(r'(?:SQL|PL/pgSQL) function "?(?!inline_code_block)([\w.]+)', error.diag.context or "")
    if function and sqlstate in _MISSING:
        # Dumps and index builds run with an empty search_path.
        fix = f"name the schema inside the function {function[1]}, or give that function a SET search_path"
    return f"line {line}: {message}. To fix: {fix}"


def missing_extensions(statements: Sequence[Statement]) -> str:
    names = ", ".join(map(created_extension, statements))
    skips = " ".join(f"--skip {shlex.quote(beginning(statement))}" for statement in statements)
    fix = f"use an image that has them, or add them in spec.extensions. If the data does not need them, pass {skips}"
    return f"line {statements[0].line}: these extensions are not available: {names}. To fix: {fix}"


def _fix(statement: Statement, sqlstate: str, message: str, *, was_empty: bool) -> str:
    skip = f"omit the statement with --skip {shlex.quote(beginning(statement))}"
    adds_rows = statement.words[:1] in (("copy",), ("insert",))
    match sqlstate:
        case "22021":
            return "name the file's encoding, such as --encoding windows-1252"
        case _ if sqlstate in _EXISTS and not was_empty:
            return REPLACE
        case "23505" if adds_rows and not was_empty:
            return "empty the table first, or remove the row from the file"
        case "42501" if statement.words[:1] == ("copy",) and statement.rows is None:
            return "a file cannot use the pod's files or programs; put the rows after COPY … FROM stdin"
        case "23503" if adds_rows:
            return "dump with the schema or with --disable-triggers, so that the order of the tables does not matter"
        case "42501" | "0A000" if "row-level security" in message:
            return "dump with the schema, or set the table to NO FORCE ROW LEVEL SECURITY during the load"
        case "42501" if adds_rows:
            return "pass the table's owner as --role"
        case "42501":
            return f"pass a --role that may do this, or {skip} and run it later with pgherd psql"
        case "42P01" | "3F000" if adds_rows:
            return "load the file with the schema first, and this one without --replace"
        case _ if sqlstate in _MISSING:
            return "name the object's schema in the file, or first create the object or its extension with pgherd psql"
        case "42601" if "\N{NO-BREAK SPACE}" in statement.text:
            return "replace the no-break spaces, which come from a web page, with spaces"
        case "42601":
            return "correct the file; if it is for another kind of database, convert it with pgloader"
        case "55P03" | "40P01":
            return "stop the clients that use the table, and load again"
        case "25001" | "55P04" | "2D000":
            return "a load is one transaction; run this file with pgherd migrate"
        case "57P01" | "":
            return "check the statement and pgherd status, and load again"
    return "correct the file" if adds_rows else f"correct the file, or {skip}"
