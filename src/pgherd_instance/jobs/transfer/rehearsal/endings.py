"""Tries the fence, the cleanup after ``--confirm`` or ``--cancel``, and the way back."""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Iterator
from typing import LiteralString

from psycopg import errors, sql

from pgherd_instance.jobs.transfer.differences import intended
from pgherd_instance.jobs.transfer.ending import cleanup
from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.schema import definitions, search_path
from pgherd_instance.jobs.transfer.servers import fence, tables
from pgherd_instance.jobs.transfer.servers.failures import Failure, concerning
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Transfer
from pgherd_instance.jobs.transfer.servers.tables import Table
from pgherd_instance.jobs.transfer.switch import handover, way_back

NO_WAY_BACK = "pass --no-way-back"
TRIES = 5
PRIVILEGES = "SELECT oid, relacl::text FROM pg_class WHERE relkind IN ('r', 'p') AND relacl IS NOT NULL"
# Refreshing a view would lock out its readers, and a rollback does not undo setval. So these rights are only read.
UNWRITABLE: LiteralString = """
SELECT c.oid, c.oid::regclass::text, c.relowner::regrole::text, quote_ident(current_user)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname !~ %s AND CASE c.relkind
  WHEN 'm' THEN NOT pg_has_role(c.relowner, 'USAGE') WHEN 'S' THEN NOT has_sequence_privilege(c.oid, 'UPDATE') END
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')
"""
WITH_EXPRESSIONS: LiteralString = """
SELECT DISTINCT c.oid, n.nspname, c.relname FROM pg_index JOIN pg_class c ON c.oid = indrelid
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname !~ %s AND c.relkind = 'r' AND (indexprs IS NOT NULL OR indpred IS NOT NULL)
"""


def fence_and_cleanup(database: Database) -> list[str]:
    """Close and open the fence, clean up, and roll that back. Return notes. Raises Failure.

    One table stands for those with the same owner, schema and privileges, because each trial takes a lock.
    """
    alike = defaultdict(list)
    privileges = dict(database.run(PRIVILEGES).fetchall())
    for table in fence.unfenced(database):
        alike[table.owner, table.parts[0], table.has_rows, privileges.get(table.oid)].append(table)
    with database.session.transaction(force_rollback=True):
        with concerning(f"cannot stop the writes to {database}"):
            fence.close(database)
            database.keep_state_in_catalog()
            fence.reopen(database)
        database.run("SET LOCAL lock_timeout = '1ms'")
        busy = [
            group[0].name for group in alike.values() if not any(_try_fence(database, t) for t in _candidates(group))
        ]
        # Dropping the schema with triggers in place would lock all tables at once.
        with concerning(f"cannot clean up {database}"), _unless_locked(database):
            replication.drop_publication(database)
            if not fence.has_triggers(database):
                cleanup.drop_schema(database)
    named = ", ".join(busy[:TRIES]) + (f" and {len(busy) - TRIES} more" if len(busy) > TRIES else "")
    return [f"the fence could not be tried on {named} of {database.server}, because of locks"] if busy else []


def try_way_back(transfer: Transfer, link: Link) -> None:
    """Prepare the way back as the switch does, and remove it again. Raises Failure."""
    source = link.source
    for identity, statement in (intended.pinned(link) or _unpinned_in_indexes(source)).items():
        problem = f"for the way back: replication cannot call {identity}, which needs a search_path"
        raise Failure(problem, f"in database {source.name} of {source.server}: {statement}; or {NO_WAY_BACK}")
    for _, name, owner, user in tables.moved(source, UNWRITABLE):
        problem = f"for the way back: {user} may not change {name} in {source}"
        raise Failure(problem, f"GRANT {owner} TO {user}; or {NO_WAY_BACK}")
    try:
        with concerning(f"for the way back: {source} cannot follow {link.target.server}", NO_WAY_BACK):
            definitions.dump(link.target)
            _subscribe(transfer, link)
            replication.replace_slot(link.back, handover.SLOT_WITHIN)
    finally:
        handover.undo(link)


def _unpinned_in_indexes(source: Database) -> dict[str, str]:
    """Return the functions that an index cannot call without a search_path, each with the statement that sets it.

    The target does not reveal them if it has a newer version of their extension.
    """
    statements = {}
    with source.with_new_session() as fresh:  # a session caches the expressions that it has planned
        for _, schema, name in tables.moved(fresh, WITH_EXPRESSIONS):
            try:
                fresh.run("EXPLAIN SELECT FROM ONLY {table}", table=sql.Identifier(schema, name))
            except errors.ProgrammingError as error:
                for function in search_path.failed_functions(fresh, error.sqlstate, error.diag.context):
                    statements[function.identity] = search_path.pinning_statement(fresh, function)
    return statements


def _subscribe(transfer: Transfer, link: Link) -> None:
    try:
        way_back.prepare(transfer, link)
    except errors.ConnectionFailure as error:
        reason = " ".join((error.diag.message_primary or "").split())
        fix = f"let it reach {link.target.server}, and correct --address; or {NO_WAY_BACK}"
        raise Failure(f"for the way back: {link.source.server} cannot subscribe: {reason}", fix) from None


def _candidates(group: list[Table]) -> list[Table]:
    return (group * TRIES)[: max(TRIES, min(len(group), TRIES**2))]


def _try_fence(database: Database, table: Table) -> bool:
    """Try the fence's trigger on one table.

    False if the table is locked. One message holds all statements, so that the lock ends without a round trip.

    The trigger is not dropped. That takes an exclusive lock, which can cancel queries on the source's replicas.
    """
    locking = "LOCK TABLE ONLY {table} IN SHARE ROW EXCLUSIVE MODE NOWAIT"
    statements = f"SAVEPOINT trial; {locking}; {fence.NO_TRIGGER}; {fence.TRIGGER}; ROLLBACK TO trial"
    problem = f"cannot stop the writes to {table.name} in {database}"
    with concerning(problem, f"pass --exclude-table {'.'.join(table.parts)}"), _unless_locked(database):
        database.run(statements, table=table.identifier)
        return True
    return False


@contextlib.contextmanager
def _unless_locked(database: Database) -> Iterator[None]:
    with contextlib.suppress(errors.LockNotAvailable), database.session.transaction(force_rollback=True):
        yield
