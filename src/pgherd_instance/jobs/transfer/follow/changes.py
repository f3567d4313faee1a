"""Removes the objects from the target that DDL has changed at the source, so that the follower creates them again.

Only the changed objects and those that depend on them are removed. A table among them is copied again.

Invariant: an object is marked as stale before it is touched, and keeps a record until it is gone. So an interruption
leaves it pending, and no switch is possible meanwhile. If an object cannot be removed, the caller drops the database.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from enum import Enum, auto

import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.schema import definitions
from pgherd_instance.jobs.transfer.schema.definitions import OPTIONAL, Entry
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Selection, first_line
from pgherd_instance.jobs.transfer.servers.state import STALE

logger = logging.getLogger(__name__)

PART_OF = {"TABLE ATTACH": "TABLE", "ROW SECURITY": "TABLE", "INDEX ATTACH": "INDEX", "SEQUENCE OWNED BY": "SEQUENCE"}
"""Entries that no statement drops, with the kind of the object of the same name that they belong to."""
PRIVILEGE = re.compile(
    r'(ALTER DEFAULT PRIVILEGES .*?)?(GRANT|REVOKE) (.*) (?:TO|FROM) ("(?:[^"]|"")*"|PUBLIC)(?: WITH GRANT OPTION)?;'
)
COMMENT = re.compile(r"""(COMMENT ON (?:[^"']|"[^"]*")*?) IS E?'""")
REFUSALS = (psycopg.ProgrammingError, psycopg.InternalError, psycopg.NotSupportedError)


class Removal(Enum):
    REMOVED = auto()
    BEHIND = auto()
    """Changes of a table are still on their way."""
    FAILED = auto()


def pending(entries: Sequence[Entry], target: Database) -> list[str]:
    """Return the keys of the changed objects, tables first."""
    return sorted(definitions.changed(entries, target), key=lambda key: (not key.startswith("TABLE "), key))


def remove(link: Link, entries: Sequence[Entry], is_current: Callable[[], bool]) -> Removal:
    """Take the next steps to remove the changed objects."""
    target = link.target
    if not definitions.programs_for(target.server.programs, target.major):
        return Removal.FAILED
    _replace_routines(entries, target)
    with definitions.archive(target) as file:
        present = definitions.entries_of(target, file)
        changed = definitions.changed(entries, target)
        stale = _with_dependents(present, changed)
        drops = definitions.drop_statements(target, file, stale) if stale else []
    _mark(target, present, stale)
    names = {tables.name_of(entry.schema, entry.name) for entry in stale if entry.kind == "TABLE"}
    if names and replication.subscription(target):
        _unsubscribe(link, names)
        if not is_current():
            return Removal.BEHIND
    with replication.without_lock_timeout(target):
        for name, table in target.state.placeholders.all().items():
            target.run("DROP TABLE IF EXISTS {table}", table=sql.Identifier(*table))
            target.state.placeholders.delete(name)
        for entry in stale:
            if entry.kind in OPTIONAL and _tolerates(target, "\n".join(_reversal(entry))):
                target.state.definitions.delete(entry.key)
        for statement in drops:
            _tolerates(target, statement)  # some objects can only be dropped with their table
    return Removal.REMOVED if _delete_records_of_removed(target, changed) else Removal.FAILED


def _replace_routines(entries: Sequence[Entry], target: Database) -> None:
    """Replace functions in place if PostgreSQL can, so that the tables that use them stay."""
    recorded = target.state.definitions.all()
    for entry in entries:
        if entry.kind in ("FUNCTION", "PROCEDURE") and recorded.get(entry.key, STALE) not in (STALE, entry.checksum):
            replacing = entry.statement.replace("CREATE ", "CREATE OR REPLACE ", 1)
            with target.session.transaction():
                if _tolerates(target, f"SET LOCAL check_function_bodies = off; {replacing}"):
                    target.state.definitions.set(entry.key, entry.checksum)


def _with_dependents(present: Sequence[Entry], keys: Collection[str]) -> list[Entry]:
    """Return the target's entries with these keys, and all that must be removed with them."""
    by_number = {entry.number: entry for entry in present}

    def wholes(entry: Entry) -> Iterator[str]:
        for other in (by_number[number] for number in entry.needs if number in by_number):
            is_whole = other.kind == PART_OF.get(entry.kind) and other.name == entry.name
            # Changed rows cannot be applied without the index of the replica identity.
            if is_whole or (entry.is_index and entry.early and other.kind == "TABLE"):
                yield other.number

    chosen: set[str] = set()
    more = {entry.number for entry in present if entry.key in keys}
    while more:
        chosen |= more
        dependents = {entry.number for entry in present if entry.needs & more}
        more = (dependents | {whole for number in more for whole in wholes(by_number[number])}) - chosen
    return [entry for entry in present if entry.number in chosen]


def _mark(target: Database, present: Sequence[Entry], stale: Sequence[Entry]) -> None:
    with target.session.transaction():
        before = {*target.state.present_before_change.get(), *(entry.key for entry in present)}
        target.state.present_before_change.set(sorted(before))
        for key in target.state.definitions.all().keys() & {entry.key for entry in stale}:
            target.state.definitions.set(key, STALE)
        for entry in stale:
            if entry.kind == "TABLE":
                target.state.proofs.delete(tables.name_of(entry.schema, entry.name))


def _unsubscribe(link: Link, names: Collection[str]) -> None:
    """Make the subscription skip the changes of these tables, and of renamed ones.

    It skips a change only if the table exists with all columns of that change. So the old tables get the new columns,
    and a renamed table gets a placeholder, until the last change has passed.
    """
    source = link.source
    target = link.target
    # A table that has just been excluded is still published.
    with Database(replace(source.server, selection=Selection()), source.name).with_new_session() as unfiltered:
        at_source = tables.read(unfiltered)
        published = replication.published(source)
    known = {table.name for table in tables.read(target)}
    with replication.without_lock_timeout(target):
        for table in at_source:
            if table.name in published - known:
                with target.session.transaction():
                    target.state.placeholders.set(table.name, table.parts)
                    _tolerates(target, sql.SQL("CREATE TABLE {} ()").format(table.identifier).as_string())
    placeholders = target.state.placeholders.all()
    leaving = [table for table in at_source if table.name in names or table.name in placeholders]
    replication.withdraw(source, leaving)
    replication.refresh(link)
    columns = {table.name: table.columns for table in tables.read(target)}
    with replication.without_lock_timeout(target):
        for table in leaving:
            for column in set(table.columns) - set(columns.get(table.name, ())):
                # A partition refuses this, and gets the column from its parent.
                add = sql.SQL("ALTER TABLE {} ADD IF NOT EXISTS {} text")
                _tolerates(target, add.format(table.identifier, sql.Identifier(column)).as_string())


def _reversal(entry: Entry) -> Iterator[str]:
    """Yield the statements that undo a comment or privileges."""
    if comment := COMMENT.match(entry.statement):
        yield f"{comment[1]} IS NULL;"
        return
    for line in reversed(entry.statement.splitlines()):
        if found := PRIVILEGE.fullmatch(line):
            subject, verb, what, role = found.groups("")
            yield subject + (f"REVOKE {what} FROM {role} CASCADE;" if verb == "GRANT" else f"GRANT {what} TO {role};")


def _delete_records_of_removed(target: Database, changed: Collection[str]) -> bool:
    """Forget the objects that are gone, including those that were dropped with others. False if a stale one remains."""
    with definitions.archive(target) as file:
        remaining = {entry.key for entry in definitions.entries_of(target, file)}
    before = set(target.state.present_before_change.get())
    recorded = target.state.definitions.all()
    if stuck := [key for key in remaining if recorded.get(key) == STALE]:
        logger.warning("cannot remove %s from %s", stuck[0], target)
        return False
    with target.session.transaction():
        # The target never got an optional entry that it refused.
        for key in (before | {key for key in changed if key.startswith(tuple(OPTIONAL))}) - remaining:
            target.state.definitions.delete(key)
            target.state.deferred.delete(key)
        target.state.present_before_change.delete()
    return target.state.definitions.all().keys().isdisjoint(changed)


def _tolerates(target: Database, statements: str) -> bool:
    """Run the statements in one transaction, without event triggers. Return False if the target refuses them."""
    try:
        with target.session.transaction():
            target.session.execute(f"SET LOCAL session_replication_role = replica; {statements}".encode())
    except REFUSALS as error:
        logger.info("%s: %s", target, first_line(error))
        return False
    return True
