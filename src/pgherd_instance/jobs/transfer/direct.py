"""Copies what logical replication omits: some tables, large objects, sequences and materialized views.

The source must be fenced for the result to be complete. Each function replaces the target's content, so it is safe to
repeat.
"""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from psycopg import errors, sql

from pgherd_instance.jobs.transfer import tables
from pgherd_instance.jobs.transfer.sides import SETTINGS, Database, Link, first_line
from pgherd_instance.jobs.transfer.tables import Table
from pgherd_instance.replication import sequences
from pgherd_instance.system.errors import InstanceError

JOBS = 4
CHUNK = 2**20
SMALL = 256 * 2**20
"""Bytes that may be copied while writes are stopped, unless the user chose the dump method."""
AS_REPLICA = "SET LOCAL session_replication_role = replica; SET LOCAL lock_timeout = '1min'"
"""Turns off triggers, foreign keys and the fence."""
LARGE_OBJECTS = "SELECT oid::bigint, pg_get_userbyid(lomowner) FROM pg_largeobject_metadata ORDER BY 1"
LARGE_OBJECT_GRANTS = """
SELECT m.oid::bigint, r.rolname, a.privilege_type FROM pg_largeobject_metadata m, aclexplode(m.lomacl) a
LEFT JOIN pg_roles r ON r.oid = a.grantee
"""
VIEWS = """
SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'm' AND c.relispopulated AND n.nspname !~ %s ORDER BY c.oid
"""


def copy_tables(link: Link, chosen: Sequence[Table]) -> None:
    """Replace the rows of these tables, several at a time."""
    with ThreadPoolExecutor(JOBS) as pool:
        list(pool.map(lambda table: _copy_table(link, table), chosen))


def clear(target: Database, table: Table) -> None:
    """Delete the rows. TRUNCATE would be faster, but foreign keys forbid it."""
    with target.session.transaction():
        target.run(AS_REPLICA)
        target.run("DELETE FROM {rows}", rows=table.selection)


def _copy_table(link: Link, table: Table) -> None:
    source = link.source.server
    with link.target.again() as target, target.session.transaction():
        encoding = target.value("SHOW server_encoding")
        read = sql.SQL("COPY (SELECT {} FROM {}) TO STDOUT (ENCODING {})")
        columns = sql.SQL("({})").format(table.column_list) if table.columns else sql.SQL("")
        write = sql.SQL("COPY {} {} FROM STDIN (ENCODING {})").format(table.identifier, columns, encoding)
        # psql delivers large blocks. The driver would deliver one row at a time, which is several times slower.
        command = [str(source.programs / "psql"), "-Xq", "-v", "ON_ERROR_STOP=1", "-c", SETTINGS, "-c"]
        command += [read.format(table.column_list, table.selection, encoding).as_string(target.session)]
        command += ["-d", source.conninfo(link.source.name, client_encoding="UTF8")]
        clear(target, table)
        with subprocess.Popen(command, env=source.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as psql:
            assert psql.stdout is not None
            assert psql.stderr is not None
            with target.session.cursor().copy(write) as copy:
                while block := psql.stdout.read(CHUNK):
                    copy.write(block)
                reason = psql.stderr.read().decode(errors="replace").partition("\n")[0]
                if psql.wait():
                    raise InstanceError(f"cannot read the table {table.name} of {link.source}: {reason}")


def copy_sequences(link: Link) -> None:
    sequences.copy(link.source.session, link.target.session, tables.sequences(link.source))


def copy_large_objects(link: Link) -> None:
    """Replace all large objects, with their owners and privileges."""
    source, target = link.source, link.target
    for oid, _ in target.run(LARGE_OBJECTS).fetchall():
        target.run("SELECT lo_unlink(%s::oid)", oid)
    for oid, owner in source.run(LARGE_OBJECTS).fetchall():
        with target.session.transaction():
            target.run("SET LOCAL synchronous_commit = off")  # the decision to switch flushes it
            target.run("SELECT lo_create(%s::oid)", oid)
            offset = 0
            while block := source.value("SELECT lo_get(%s::oid, %s::bigint, %s::int)", oid, offset, CHUNK):
                target.run("SELECT lo_put(%s::oid, %s::bigint, %s)", oid, offset, block)
                offset += len(block)
            target.run("ALTER LARGE OBJECT {oid} OWNER TO {owner}", oid=sql.Literal(oid), owner=sql.Identifier(owner))
    for oid, role, privilege in source.run(LARGE_OBJECT_GRANTS).fetchall():
        grantee = sql.Identifier(role) if role else sql.SQL("PUBLIC")
        parts = {"what": sql.SQL(privilege), "oid": sql.Literal(oid), "role": grantee}
        target.run("GRANT {what} ON LARGE OBJECT {oid} TO {role}", **parts)


def refresh_views(link: Link) -> None:
    """Refresh the materialized views that the source has populated. One that reads another is tried again."""
    waiting = link.source.run(VIEWS, tables.ignored(link.source)).fetchall()
    while waiting:
        postponed, reason = [], ""
        for view in waiting:
            try:
                with link.target.session.transaction():
                    link.target.run("SET LOCAL lock_timeout = '1min'; SET LOCAL search_path TO DEFAULT")
                    link.target.run("REFRESH MATERIALIZED VIEW {view}", view=sql.Identifier(*view))
            except errors.ObjectNotInPrerequisiteState as error:
                postponed.append(view)
                reason = first_line(error)
        if len(postponed) == len(waiting):
            raise InstanceError(f"cannot refresh {tables.name_of(*waiting[0])} in {link.target}: {reason}")
        waiting = postponed
