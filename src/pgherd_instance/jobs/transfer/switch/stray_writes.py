"""Finds the writes that have passed a closed fence.

No trigger can guard large objects, or an extension's tables that the user does not own. Only a superuser could revoke
the rights to write them. So the switch records their checksums before it copies them, and later steps compare those.
A return does the same for the target.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import LiteralString

import msgspec
import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer.rows import compare, direct
from pgherd_instance.jobs.transfer.schema import search_path
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.replication import limits
from pgherd_instance.system.errors import FixableError
from pgjobs.differences import NAMED, Difference, unaccepted

Checksums = dict[str, str]
"""Checksums by object, such as ``large object 7``."""
UNREADABLE = "unreadable"
EXTENSION_TABLES: LiteralString = """
SELECT c.oid, n.nspname, c.relname, config.condition, pg_has_role(c.relowner, 'USAGE')
FROM pg_extension, unnest(extconfig, extcondition) config (relation, condition)
JOIN pg_class c ON c.oid = config.relation JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'r' AND n.nspname !~ %s
"""
# An object can exceed the largest bytea, so it is read in chunks until one is empty.
LARGE_OBJECTS: LiteralString = """
WITH RECURSIVE chunks (id, reached, digest) AS (
  SELECT oid, 0::bigint, CASE WHEN pg_has_role(lomowner, 'USAGE') THEN '' END
  FROM pg_largeobject_metadata WHERE {chosen}
  UNION ALL SELECT id, reached + {size}, md5(lo_get(id, reached, {size})) FROM chunks WHERE digest <> md5(''))
SELECT id::bigint, left(md5(string_agg(digest, '' ORDER BY reached)), 16) FROM chunks GROUP BY id
"""


def record(link: Link) -> None:
    """Store the checksums of the closed source. Call this before the copy, so that a write during it is found too."""
    link.target.state.unfenced_at_switch.set(list(_checksums(link.source).items()))


def find(links: Sequence[Link], accepted: Collection[str] = ()) -> list[Difference]:
    """Return one difference for each source with stray writes, unless it is accepted."""
    found = (_difference(link, objects) for link in links if (objects := _written_since_switch(link)))
    return unaccepted(found, accepted)


def find_since_return(links: Sequence[Link]) -> list[Difference]:
    """Return one difference for each target with writes that the return has not copied."""
    found = []
    for link in links:
        stored = link.target.state.unfenced_at_return
        if stored.is_set() and (objects := _written(link.back, dict(stored.get()))):
            what = "changed at the target since the return"
            consequence = "The source lacks that write, so repeat it there before you delete the target"
            difference = Difference.of(link.target.name, [*objects], what, consequence, "", needs_acceptance=False)
            found.append(msgspec.structs.replace(difference, objects=()))
    return found


def require_none(links: Sequence[Link], accepted: Collection[str]) -> None:
    """Raise InstanceError if a source has stray writes that the user has not given up."""
    if found := find(links, accepted):
        raise FixableError(found[0].problem, found[0].fix)


def warning(found: Sequence[Difference], *, has_ended: bool = False) -> str:
    """Return the end of a report's message. After the transfer has ended, nothing can be accepted."""
    sentences = [f". Warning: {one.problem if has_ended else one}" for one in found[:NAMED]]
    more = f" (and {len(found) - NAMED} more databases)" if len(found) > NAMED else ""
    return "".join(sentences) + more


def record_return(link: Link) -> Checksums:
    """Store and return the checksums of the closed side that a return leaves, which is the link's source."""
    checksums = _checksums(link.source)
    link.source.state.unfenced_at_return.set(list(checksums.items()))
    return checksums


def require_unchanged(database: Database, recorded: Checksums) -> None:
    """Raise InstanceError if a client has written to the closed database since :func:`record_return`."""
    if written := _differing(recorded, _checksums(database)):
        raise _just_written(min(written), database)


@contextlib.contextmanager
def guarded(link: Link, accepted: Collection[str]) -> Iterator[direct.OverwriteGuard]:
    """Do :func:`require_none`, and yield a guard against the writes that reach the source after that."""
    with link.source.with_new_session() as reader:
        checked = _checksums(reader)
        require_none([link], accepted)
        yield _SourceGuard(reader, checked)


@dataclass(frozen=True)
class _SourceGuard:
    """Compares each object with its ``checked`` state at a moment when no client can change it."""

    reader: Database
    checked: Checksums

    def lock_table(self, target: Database, table: tables.Table) -> None:
        name = f"table {table.name}"
        if name in self.checked:
            target.run("LOCK TABLE ONLY {table} IN EXCLUSIVE MODE", table=table.identifier)
            with target.with_new_session() as reader:  # tables are copied in parallel
                self._require_unchanged(name, _of_tables(reader, [name]))

    def check_large_object(self, oid: int) -> None:
        """A large object has no lock. Its uncommitted deletion stops writers, while other sessions still read it."""
        self._require_unchanged(f"large object {oid}", _of_large_objects(self.reader, oid))

    def _require_unchanged(self, name: str, now: Checksums) -> None:
        if now.get(name) != self.checked.get(name):
            raise _just_written(name, self.reader)


def _just_written(name: str, database: Database) -> FixableError:
    return FixableError(f"a client has just written to {name} in {database}", "stop that client")


def _written_since_switch(link: Link) -> set[str]:
    stored = link.target.state.unfenced_at_switch
    if not stored.is_set() or not link.source.exists():
        return set()
    return _written(link, dict(stored.get()))


def _written(link: Link, recorded: Checksums) -> set[str]:
    """Return the objects that have changed at the link's source, and that its target does not have in that state."""
    now = _checksums(link.source, recorded)
    changed = _differing(recorded, now)
    if not changed:
        return set()
    return changed & _differing(now, _checksums(link.target, recorded))


def _differing(one: Checksums, other: Checksums) -> set[str]:
    return {name for name, _ in one.items() ^ other.items()}


def _difference(link: Link, objects: Collection[str]) -> Difference:
    what = "changed at the source since the switch"
    found = Difference.of(link.source.name, [*objects], what, "The target lacks that write", "", needs_acceptance=True)
    fix = f"stop the client and repeat its write at the target, or give the write up with --accept {found.id}"
    return msgspec.structs.replace(found, fix=fix, objects=())


def _checksums(database: Database, recorded: Collection[str] | None = None) -> Checksums:
    """Read all large objects, and the ``recorded`` tables. The default is the tables that can have no trigger."""
    checksums = _of_tables(database, recorded)
    if limits.count_large_objects(database.session):  # a database without any may forbid lo_get
        checksums |= _of_large_objects(database)
    return checksums


def _of_large_objects(database: Database, only: int | None = None) -> Checksums:
    chosen = sql.SQL("true") if only is None else sql.SQL("oid = {}::oid").format(only)
    rows = database.run(LARGE_OBJECTS, size=sql.Literal(direct.CHUNK), chosen=chosen).fetchall()
    return {f"large object {oid}": checksum or UNREADABLE for oid, checksum in rows}


def _of_tables(database: Database, recorded: Collection[str] | None) -> Checksums:
    checksums = {}
    for _, schema, relation, condition, is_owned in tables.moved(database, EXTENSION_TABLES):
        name = f"table {tables.name_of(schema, relation)}"
        is_wanted = not is_owned if recorded is None else name in recorded
        if is_wanted:
            checksums[name] = _of_table(database, sql.Identifier(schema, relation), condition)
    return checksums


def _of_table(database: Database, table: sql.Identifier, condition: str) -> str:
    rows = sql.SQL("(SELECT * FROM ONLY {} {}) moved").format(table, sql.SQL(condition))
    query = sql.SQL(compare.CHECKSUMS).format(
        range=sql.SQL("0::int"), columns=sql.SQL("moved.*"), rows=rows, pauses=sql.SQL("")
    )
    try:
        return "".join(f"{count} {checksum}" for _, count, checksum in search_path.fetch(database, query, table))
    except psycopg.errors.InsufficientPrivilege:
        return UNREADABLE
