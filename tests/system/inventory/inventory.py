"""Reads all that a server holds, with ``pg_dumpall`` and plain queries, and compares two such inventories."""

from __future__ import annotations

import difflib
import os
import re
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

Inventory = Mapping[str, str]
"""Key → definition or content. A key is ``KIND name``, with ``DATABASE: `` before it in any but the fixture's database.

The kinds are those of ``pg_dump``, such as ``TABLE``, ``ACL`` and ``POLICY``, those of ``_GLOBALS`` and ``_QUERIES``,
``ROWS``, ``NEXT VALUE`` and ``UNCONSUMED``.
"""

SESSION = (
    "-c TimeZone=UTC -c DateStyle=ISO -c extra_float_digits=3 -c search_path= -c client_encoding=UTF8"
    " -c statement_timeout=0"
)
_ENTRY = re.compile(r"^--\n-- Name: (.*); Type: (.*); Schema: (.*); Owner: (.*)\n--\n", re.MULTILINE)
_DATABASE = re.compile(r'^-- Database "(.*)" dump\n', re.MULTILINE)
_NOISE = re.compile(r"^(--.*|\\.*|SET \w+ = .*;|SELECT pg_catalog\.set_config\(.*|)$\n?", re.MULTILINE)
_NOT_NULL = re.compile(r" CONSTRAINT \w+_not_null(?= NOT NULL)|^ +(CONSTRAINT \w+ )?NOT NULL \w+,\n", re.MULTILINE)
"""What PostgreSQL 18 adds to the definition of a table, because it stores ``NOT NULL`` as a constraint."""
_HELPERS = re.compile(r"inv_databases: (?!.*DATABASE)")
"""The fixture's second database comes from ``template0``, and is empty until a promotion adds the image's helpers."""
_DROPPED_MEANWHILE = "cache lookup failed|could not open relation|does not exist"
"""After a promotion, the image replaces its helper objects in the background."""
_GLOBALS = {
    r"(?:CREATE|ALTER) ROLE (\S+?)(?:;| WITH .*)": "ROLE",
    r"ALTER ROLE (\S+ SET \S+) .*": "ROLE SETTING",
    r"COMMENT ON (\S+ \S+) .*": "COMMENT",
    r"(?:GRANT|REVOKE) .* ON PARAMETER (\S+) .*": "PARAMETER ACL",
    r"GRANT (\S+ TO \S+?)(?:;| .*)": "MEMBERSHIP",
    r".* TABLESPACE (\S+) .*": "TABLESPACE",
    r"(.*)": "STATEMENT",
}
_IN_DATABASE = "(SELECT oid FROM pg_database WHERE datname = current_database())"
_QUERIES = {
    "LARGE OBJECT DATA": """
        SELECT oid, concat_ws(' ', lomowner::regrole, lomacl, obj_description(oid, 'pg_largeobject'), md5(lo_get(oid)))
        FROM pg_largeobject_metadata""",
    "EXTENSION VERSION": """
        SELECT extname, CASE extversion WHEN default_version THEN 'current' ELSE extversion END
        FROM pg_extension LEFT JOIN pg_available_extensions ON name = extname""",
    # pg_dumpall omits the settings of the database `postgres`.
    "SETTINGS IN DATABASE": f"""
        SELECT 'for ' || coalesce(nullif(setrole, 0)::regrole::text, 'all'), setconfig FROM pg_db_role_setting
        WHERE setdatabase = {_IN_DATABASE}""",
    # pg_dump omits the members of extensions, and invalid indexes.
    "WRAPPER HANDLER": "SELECT fdwname, fdwhandler::regproc FROM pg_foreign_data_wrapper",
    "EXTENSION FUNCTIONS": """
        SELECT extname, string_agg(DISTINCT lanname::text, ' ') FROM pg_extension e
        JOIN pg_depend ON refobjid = e.oid AND classid = 'pg_proc'::regclass AND deptype = 'e'
        JOIN pg_proc p ON p.oid = objid JOIN pg_language l ON l.oid = prolang
        WHERE proname = 'dblink_exec' GROUP BY extname""",
    "REQUIRED COLUMNS": """
        SELECT attrelid::regclass, string_agg(attname, ' ' ORDER BY attname) FROM pg_attribute
        JOIN pg_class c ON c.oid = attrelid AND relpersistence <> 't'
        WHERE attrelid >= 16384 AND attnum > 0 AND attnotnull GROUP BY attrelid""",
    "INVALID INDEX": "SELECT indexrelid::regclass, 'invalid' FROM pg_index WHERE NOT indisvalid",
    "SUBSCRIPTION ENABLED": f"SELECT subname, subenabled FROM pg_subscription WHERE subdbid = {_IN_DATABASE}",
    "SUBSCRIPTION TABLE": """
        SELECT subname || ' ' || srrelid::regclass, srsubstate FROM pg_subscription_rel
        JOIN pg_subscription s ON s.oid = srsubid""",
    "SUBSCRIPTION POSITION": f"""
        SELECT subname, remote_lsn FROM pg_subscription s
        JOIN pg_replication_origin_status ON external_id = 'pg_' || s.oid WHERE subdbid = {_IN_DATABASE}""",
    "SLOT": """
        SELECT slot_name, concat_ws(' ', plugin, CASE WHEN (to_jsonb(s) -> 'failover')::bool THEN 'failover' END,
            CASE WHEN two_phase THEN 'two_phase' END, CASE wal_status WHEN 'lost' THEN 'lost' END)
        FROM pg_replication_slots s WHERE database = current_database() AND NOT temporary""",
}
_ORIGINS = r"""
    SELECT roname, remote_lsn FROM pg_replication_origin LEFT JOIN pg_replication_origin_status ON local_id = roident
    WHERE roname !~ '^pg_\d+'"""
_RELATIONS = """
    SELECT nspname, relname, relkind, relispopulated, relpersistence = 'u' AND pg_is_in_recovery(), seqincrement
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN pg_sequence ON seqrelid = c.oid
    WHERE relkind IN ('r', 'm', 'S') AND relpersistence <> 't'
    AND nspname NOT IN ('pg_catalog', 'information_schema')"""
_ROWS = """
    SELECT count(*) || ' rows ' || coalesce(md5(string_agg(line, E'\\n' ORDER BY line))
        || E'\\n' || left(string_agg(left(line, 80), E'\\n' ORDER BY line), 800), '')
    FROM (SELECT (whole_row.*)::text COLLATE "C" AS line FROM ONLY {} AS whole_row) AS lines"""
_CONSUMED_SLOTS = """
    SELECT slot_name FROM pg_replication_slots WHERE database = current_database() AND slot_name LIKE 'inv\\_%'
    AND wal_status <> 'lost' AND NOT pg_is_in_recovery()"""
EVENTS = """
    SELECT substring(data FROM '\\d+$')::int FROM pg_logical_slot_{}_changes(%(slot)s, NULL, NULL)
    WHERE starts_with(data, 'table ' || %(slot)s || '.events: INSERT')"""
"""The rows that a slot of the fixture delivers. The placeholder is ``peek`` or ``get``."""
_UNNAMED = {
    "blobs": r"LARGE OBJECT|BLOB",
    "parameters": r"^PARAMETER ACL",
    "builtins": r"^ACL pg_catalog\.",
    "extensions": r"EXTENSION.* \"?hstore",
    "foreign": r"postgres_fdw|dblink",
    "audit": r"pgaudit",
    "records": r"own_wal_records",
}
"""The keys of objects that cannot have the name of their part."""


@dataclass(frozen=True)
class Server:
    """Any server. ``conninfo`` logs in as a superuser, and ``database`` has the fixture.

    ``programs`` is a folder with ``pg_dumpall``. Use the same one on both sides, so that the format is the same.
    """

    conninfo: str
    database: str
    programs: Path

    def connect(self, database: str = "") -> psycopg.Connection[Any]:
        return psycopg.connect(self.conninfo, dbname=database or self.database, options=SESSION, autocommit=True)


@dataclass(frozen=True)
class Difference:
    """An item that is missing, new or changed. ``None`` stands for an absent item."""

    key: str
    before: str | None
    after: str | None

    @property
    def part(self) -> str:
        return part_of(self.key)

    def __str__(self) -> str:
        verb = "is missing" if self.after is None else "is new" if self.before is None else "differs"
        lines = difflib.ndiff((self.before or "").splitlines(), (self.after or "").splitlines())
        changed = [f"    {line}" for line in lines if line[0] in "+-"]
        return "\n".join([f"[{self.part or 'no part'}] {self.key} {verb}", *changed])


def part_of(key: str) -> str:
    """Return the part to which an item belongs, or the empty string."""
    unnamed = (part for part, pattern in _UNNAMED.items() if re.search(pattern, key))
    names = re.findall(r"\binv_([a-z]+)", key)
    return next(unnamed, "") or next((name for name in names if name != "roles"), "roles" if names else "")


def take(server: Server, *, only_fixture: bool = False) -> Inventory:
    """Read the whole server. ``only_fixture`` omits the items of no part, for servers that differ to begin with."""
    items = dict(_dumped(server))
    with server.connect() as session:
        databases = [name for (name,) in session.execute("SELECT datname FROM pg_database WHERE datallowconn")]
        items |= {f"ORIGIN {name}": str(position) for name, position in session.execute(_ORIGINS)}
    for database in databases:
        with server.connect(database) as session:
            items |= {_prefix(server, database) + key: value for key, value in _queried(session)}
    judged = (key for key in items if not _HELPERS.match(key) and (part_of(key) or not only_fixture))
    return {key: items[key] for key in judged}


def compare(before: Inventory, after: Inventory) -> list[Difference]:
    """Return all differences. A sequence may skip values, as it does after a crash, but must not repeat one."""
    found = [Difference(key, before.get(key), after.get(key)) for key in sorted({*before, *after})]
    return [one for one in found if one.before != one.after and not _has_skipped(one)]


def _has_skipped(one: Difference) -> bool:
    values = [re.fullmatch(r"(-?\d+) by (-?\d+)", text or "") for text in (one.before, one.after)]
    if "NEXT VALUE " not in one.key or not (values[0] and values[1]):
        return False
    return (int(values[1][1]) - int(values[0][1])) * int(values[0][2]) > 0


def _prefix(server: Server, database: str) -> str:
    return "" if database == server.database else f"{database}: "


def _dumped(server: Server) -> Iterator[tuple[str, str]]:
    command = [server.programs / "pg_dumpall", "--schema-only", "--no-password", "-E", "UTF8", "-d", server.conninfo]
    # pg_dumpall does not pass the password of its connection string on to pg_dump.
    environment = {**os.environ, "PGPASSWORD": str(conninfo_to_dict(server.conninfo).get("password", ""))}
    for _ in range(3):
        dump = subprocess.run(command, env=environment, capture_output=True, encoding="utf-8", check=False)
        if not re.search(_DROPPED_MEANWHILE, dump.stderr):
            break
    assert dump.returncode == 0, dump.stderr
    shared, *databases = _DATABASE.split(dump.stdout)
    entries = list(_globals(shared))
    for database, text in zip(databases[::2], databases[1::2], strict=True):
        entries += [(_prefix(server, database) + key, value) for key, value in _entries(text, database)]
    merged: dict[str, list[str]] = {}
    for key, value in entries:
        merged.setdefault(key, []).append(value)
    return ((key, "\n".join(sorted(values))) for key, values in merged.items())


def _globals(text: str) -> Iterator[tuple[str, str]]:
    for line in _NOISE.sub("", text).splitlines():
        kind, name = next((kind, match[1]) for form, kind in _GLOBALS.items() if (match := re.fullmatch(form, line)))
        password = re.search(r" PASSWORD '[^']*'", line)
        if password:
            yield f"PASSWORD {name}", password[0]
        yield f"{kind} {name}", line.replace(password[0], "") if password else line


def _entries(text: str, database: str) -> Iterator[tuple[str, str]]:
    _, *fields = _ENTRY.split(text)
    for name, kind, schema, owner, body in zip(*[iter(fields)] * 5, strict=True):
        key = f"{kind} {name}" if schema == "-" else f"{kind} {schema}.{name}"
        definition = f"owner {owner}\n{_NOT_NULL.sub('', _NOISE.sub('', body)).strip()}"
        if "DATABASE" in key:
            # A copy of one database may have another name.
            key, definition = (re.sub(rf"\b{re.escape(database)}\b", "this", one) for one in (key, definition))
        yield key, definition


def _queried(session: psycopg.Connection[Any]) -> Iterator[tuple[str, str]]:
    for kind, query in _QUERIES.items():
        yield from ((f"{kind} {name}", str(value)) for name, value in session.execute(query.encode()).fetchall())
    for schema, name, kind, is_populated, is_unreadable, step in session.execute(_RELATIONS).fetchall():
        relation, key = sql.Identifier(schema, name), f"{'NEXT VALUE' if kind == 'S' else 'ROWS'} {schema}.{name}"
        if is_unreadable or not is_populated:
            yield key, "unreadable during recovery" if is_unreadable else "not populated"
        elif kind == "S":
            ((last, is_called),) = session.execute(sql.SQL("SELECT last_value, is_called FROM {}").format(relation))
            yield key, f"{last + step * is_called} by {step}"
        else:
            ((rows,),) = session.execute(sql.SQL(_ROWS).format(relation))
            yield key, rows
    for (slot,) in session.execute(_CONSUMED_SLOTS).fetchall():
        yield f"UNCONSUMED {slot}", str([row for (row,) in session.execute(EVENTS.format("peek"), {"slot": slot})])
