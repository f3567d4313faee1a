"""Copies what logical replication omits: some tables, large objects and sequences.

The source must be fenced for the result to be complete. Each function replaces the target's content, so it is safe to
repeat.
"""

from __future__ import annotations

import contextlib
import re
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import LiteralString, Protocol

import psycopg
from psycopg import errors, sql

from pgdiagnosis import log_texts
from pgherd_instance.jobs.transfer.schema import remedies
from pgherd_instance.jobs.transfer.schema.remedies import AS_REPLICA
from pgherd_instance.jobs.transfer.servers import failures, tables
from pgherd_instance.jobs.transfer.servers.failures import Failure
from pgherd_instance.jobs.transfer.servers.sides import SETTINGS, Database, Link
from pgherd_instance.jobs.transfer.servers.tables import Table
from pgherd_instance.replication import sequences
from pgherd_instance.system.errors import InstanceError
from pgjobs.transfer import PREFIX

JOBS = 4
SERVER_ERROR = re.compile(r"^(?:ERROR|FATAL):  (\w{5}): (.*)", re.MULTILINE)
CHUNK = 2**20
MAX_BYTES_IN_PAUSE = 256 * 2**20
"""Bytes that may be copied while writes are stopped, unless the user chose the dump method."""
LARGE_OBJECTS = """
SELECT oid::bigint, pg_get_userbyid(lomowner), obj_description(oid, 'pg_largeobject')
FROM pg_largeobject_metadata ORDER BY 1
"""
LARGE_OBJECT_GRANTS = """
SELECT m.oid::bigint, r.rolname, a.privilege_type FROM pg_largeobject_metadata m, aclexplode(m.lomacl) a
LEFT JOIN pg_roles r ON r.oid = a.grantee
"""

HAS_CONSUMERS = """
SELECT EXISTS (SELECT FROM pg_publication WHERE strpos(pubname, %s) <> 1) OR EXISTS (
  SELECT FROM pg_replication_slots
  WHERE database = current_database() AND strpos(slot_name, %s) <> 1 AND slot_name !~ '_sync_')
"""
# Not every type has an equality, but each has a text. Equal rows are told apart by their number.
UNMATCHED: LiteralString = """
SELECT place FROM (
  SELECT ctid AS place, ROW({columns})::text AS line, row_number() OVER (PARTITION BY ROW({columns})::text) AS number
  FROM {these}) these
LEFT JOIN (SELECT ROW({columns})::text AS line, count(*) FROM {others} GROUP BY 1) others USING (line)
WHERE number > coalesce(others.count, 0)"""
INSERT: LiteralString = """
INSERT INTO {table} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} FROM {new} WHERE ctid = ANY (ARRAY({rows}))"""


@dataclass(frozen=True)
class Reading:
    """How a source that takes writes is read: in an exported ``snapshot``, and at ``max_rate`` bytes per second."""

    snapshot: str = ""
    max_rate: int = 0


class OverwriteGuard(Protocol):
    """Raises InstanceError instead of letting a copy overwrite a client's write to the target."""

    def lock_table(self, target: Database, table: Table) -> None:
        """Called first in the transaction that replaces the rows."""

    def check_large_object(self, oid: int) -> None:
        """Called last in the transaction that replaces or deletes the object."""


FENCED = Reading()


def copy_rest(
    link: Link,
    chosen: Sequence[Table],
    reading: Reading = FENCED,
    *,
    adapts: bool = False,
    guard: OverwriteGuard | None = None,
) -> None:
    """Copy these tables as :func:`copy_tables` does, then all large objects and sequences."""
    copy_tables(link, chosen, reading, adapts=adapts, guard=guard)
    with failures.concerning(f"cannot copy the large objects of {link.source}"):
        copy_large_objects(link, guard)
    with failures.concerning(f"cannot copy the sequences of {link.source}"):
        copy_sequences(link)


def copy_tables(
    link: Link,
    chosen: Sequence[Table],
    reading: Reading = FENCED,
    *,
    adapts: bool = False,
    guard: OverwriteGuard | None = None,
) -> None:
    """Replace the rows of these tables, several at a time. Raises Failure with a table that the target refuses.

    With ``adapts``, the target's definitions are changed if that lets the rows arrive (:mod:`schema.remedies`).
    """
    remedies.lift_unvalidated(link.target, chosen)
    try:
        while chosen:
            with ThreadPoolExecutor(1 if reading.max_rate else JOBS) as pool:
                outcomes = list(pool.map(lambda table: _copy_table(link, table, reading, guard), chosen))
            failed = [(table, error) for table, error in zip(chosen, outcomes, strict=True) if error]
            # One remedy can help several tables.
            remedied = [adapts and remedies.apply(link, error, table) for table, error in failed]
            if failed and not any(remedied):
                raise refused(link, *failed[0])
            chosen = [table for table, _ in failed]
    finally:
        remedies.reinstate(link.target)


def try_table(link: Link, table: Table, reading: Reading) -> psycopg.Error | None:
    """Copy the rows into a temporary table with the same rules, and return what the target refuses."""
    trial = sql.Identifier("pg_temp", table.parts[1])
    try:
        with link.target.with_new_session() as target, target.session.transaction(force_rollback=True):
            target.run(AS_REPLICA)
            target.run("CREATE TABLE {trial} (LIKE {table} INCLUDING ALL)", trial=trial, table=table.identifier)
            _stream(Link(link.source, target), table, trial, reading)
    except psycopg.Error as error:
        return _unless_transient(error, link, table)
    return None


def refused(link: Link, table: Table, error: psycopg.Error) -> Failure:
    problem = f"the rows of {table.name} cannot arrive in {link.target}: {failures.message(error)}"
    return Failure(problem, f"{failures.fix_for(error.sqlstate)}; or pass --exclude-table {'.'.join(table.parts)}")


def clear(target: Database, table: Table) -> None:
    """Delete the rows. TRUNCATE would be faster, but foreign keys forbid it."""
    with target.session.transaction():
        target.run(AS_REPLICA)
        target.run("DELETE FROM {rows}", rows=table.selection)


def _copy_table(link: Link, table: Table, reading: Reading, guard: OverwriteGuard | None) -> psycopg.Error | None:
    try:
        with link.target.with_new_session() as target, target.session.transaction():
            if guard:
                guard.lock_table(target, table)
            if table.columns and _has_consumers(target):
                target.run(AS_REPLICA)
                with _merging(target, table) as new:
                    _stream(Link(link.source, target), table, new, reading)
            else:
                clear(target, table)
                _stream(Link(link.source, target), table, table.identifier, reading)
    except psycopg.Error as error:
        return _unless_transient(error, link, table)
    return None


def _unless_transient(error: psycopg.Error, link: Link, table: Table) -> psycopg.Error:
    if failures.is_transient(error):
        error.add_note(f"cannot copy {table.name} to {link.target}")
        raise error
    return error


def _stream(link: Link, table: Table, into: sql.Identifier, reading: Reading) -> None:
    source = link.source.server
    target = link.target
    encoding = target.value("SHOW server_encoding")
    read = table.copy_out(encoding)
    columns = sql.SQL("({})").format(table.column_list) if table.columns else sql.SQL("")
    write = sql.SQL("COPY {} {} FROM STDIN (ENCODING {})").format(into, columns, encoding)
    # psql delivers large blocks. The driver would deliver one row at a time, which is several times slower.
    command = [str(source.programs / "psql"), "-XqAt", "-vON_ERROR_STOP=1", "-vVERBOSITY=verbose", "-c", SETTINGS]
    if reading.snapshot:
        begin = sql.SQL("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT {}").format(reading.snapshot)
        command += ["-c", begin.as_string()]
    command += ["-c", read.as_string(target.session), "-d", source.conninfo(link.source.name, client_encoding="UTF8")]
    with subprocess.Popen(command, env=source.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as psql:
        assert psql.stdout is not None
        assert psql.stderr is not None
        with target.session.cursor().copy(write) as copy:
            while block := psql.stdout.read(CHUNK):
                copy.write(block)
                if reading.max_rate:
                    time.sleep(len(block) / reading.max_rate)
            messages = psql.stderr.read().decode(errors="replace")
            if psql.wait():
                raise InstanceError(f"cannot read the table {table.name} of {link.source}: {_reason(messages)}")


def _reason(messages: str) -> str:
    """Return the error in the verbose output of psql, without row values."""
    if not (error := SERVER_ERROR.search(messages)):
        return log_texts.masked_lines([messages.partition("\n")[0]])[0]
    context = messages[error.end() :].partition("\nCONTEXT:  ")[2]
    return log_texts.error_message(error[2], error[1], context)


def copy_sequences(link: Link) -> None:
    sequences.copy(link.source.session, link.target.session, tables.sequences(link.source))


def copy_large_objects(link: Link, guard: OverwriteGuard | None) -> None:
    """Replace all large objects, with their owners, comments and privileges."""
    source = link.source
    target = link.target
    present = {oid for oid, *_ in target.run(LARGE_OBJECTS).fetchall()}
    wanted = {oid: (owner, comment) for oid, owner, comment in source.run(LARGE_OBJECTS).fetchall()}
    for oid in sorted({*present, *wanted}):
        with target.session.transaction():
            target.run("SET LOCAL synchronous_commit = off")  # the decision to switch flushes it
            if oid in present:
                target.run("SELECT lo_unlink(%s::oid)", oid)
            if oid in wanted:
                _create_large_object(link, oid, *wanted[oid])
            if guard:
                guard.check_large_object(oid)
    for oid, role, privilege in source.run(LARGE_OBJECT_GRANTS).fetchall():
        grantee = sql.Identifier(role) if role else sql.SQL("PUBLIC")
        parts = {"what": sql.SQL(privilege), "oid": sql.Literal(oid), "role": grantee}
        target.run("GRANT {what} ON LARGE OBJECT {oid} TO {role}", **parts)


def _create_large_object(link: Link, oid: int, owner: str, comment: str | None) -> None:
    target = link.target
    target.run("SELECT lo_create(%s::oid)", oid)
    offset = 0
    while block := link.source.value("SELECT lo_get(%s::oid, %s::bigint, %s::int)", oid, offset, CHUNK):
        target.run("SELECT lo_put(%s::oid, %s::bigint, %s)", oid, offset, block)
        offset += len(block)
    if comment:
        target.run("COMMENT ON LARGE OBJECT {oid} IS {text}", oid=sql.Literal(oid), text=sql.Literal(comment))
    target.run("ALTER LARGE OBJECT {oid} OWNER TO {owner}", oid=sql.Literal(oid), owner=sql.Identifier(owner))


def _has_consumers(database: Database) -> bool:
    """True if the database has a publication or a logical slot of the user."""
    return bool(database.value(HAS_CONSUMERS, PREFIX, PREFIX))


@contextlib.contextmanager
def _merging(target: Database, table: Table) -> Iterator[sql.Identifier]:
    """Yield a temporary table for the new rows, and then change only the rows that differ.

    Call this in a transaction in the replica role. If the publisher refuses to delete a row, the table is truncated.

    This is for a table whose changes the user's own subscribers receive. On the way back, the previous source gets the
    tables that replication omits. Deleting and inserting all rows would send each of them to its subscribers again. And
    a publisher refuses DELETE for a table without a key, which is the usual reason why replication omits it.
    """
    new = sql.Identifier("pg_temp", target.server.name)
    columns = table.column_list
    create: LiteralString = "CREATE TEMP TABLE {new} ON COMMIT DROP AS SELECT {columns} FROM {rows} WITH NO DATA"
    target.run(create, new=new, columns=columns, rows=table.selection)
    yield new
    surplus = sql.SQL(UNMATCHED).format(columns=columns, these=table.selection, others=new)
    if target.value("SELECT EXISTS ({rows})", rows=surplus):
        try:
            with target.session.transaction():
                target.run("DELETE FROM ONLY {it} WHERE ctid = ANY (ARRAY({rows}))", it=table.identifier, rows=surplus)
        except (errors.ObjectNotInPrerequisiteState, errors.InvalidColumnReference):
            target.run("TRUNCATE ONLY {it}", it=table.identifier)
    missing = sql.SQL(UNMATCHED).format(columns=columns, these=new, others=table.selection)
    target.run(INSERT, table=table.identifier, columns=columns, new=new, rows=missing)
