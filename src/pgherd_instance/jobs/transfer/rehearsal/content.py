"""Copies what the switch copies, and creates what it creates, while the source takes writes.

With replication this happens in the target, whose rows the switch replaces again. With the dump method it happens in a
scratch copy of the target, so that the switch still loads empty tables without indexes.
"""

from __future__ import annotations

from collections.abc import Sequence

import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer.properties import new_database, roles
from pgherd_instance.jobs.transfer.rehearsal import scratch
from pgherd_instance.jobs.transfer.rows import direct
from pgherd_instance.jobs.transfer.schema import refusals, remedies, restore, search_path, views
from pgherd_instance.jobs.transfer.schema.definitions import Entry
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgjobs.transfer import TransferRequest

FOREIGN_KEY = """
SELECT CASE WHEN c.relkind = 'r' THEN 'ONLY ' ELSE '' END || c.oid::regclass,
  CASE WHEN p.relkind = 'r' THEN 'ONLY ' ELSE '' END || p.oid::regclass, 'c.' || quote_ident(a.attname),
  'p.' || quote_ident(b.attname) || ' OPERATOR(' || o.oprnamespace::regnamespace || '.' || o.oprname || ')'
FROM pg_constraint k JOIN pg_class c ON c.oid = conrelid JOIN pg_class p ON p.oid = confrelid,
  unnest(conkey, confkey, conpfeqop) u (own, other, equals), pg_attribute a, pg_attribute b, pg_operator o
WHERE k.oid = %s AND (a.attrelid, a.attnum, b.attrelid, b.attnum, o.oid) = (c.oid, own, p.oid, other, equals)
"""


def rehearse(request: TransferRequest, link: Link, entries: Sequence[Entry]) -> None:
    """Record in the target what it refuses. Raises Failure if rows cannot arrive."""
    roles.copy(link, request)
    restore.create(link, [entry for entry in restore.wanted(entries, link.target) if entry.early])
    if request.replicates:
        _complete(request, link, entries)
        return
    with scratch.copy_of(link) as copy:
        new_database.copy_properties(Link(link.source, copy))  # a copy lacks the settings of its template
        _complete(request, Link(link.source, copy), entries)
        remedies.repeat(copy, link.target)
        for refusal in refusals.read(copy):
            refusals.record(link.target, refusal)


def _complete(request: TransferRequest, link: Link, entries: Sequence[Entry]) -> None:
    source = link.source
    target = link.target
    chosen = tables.copied_directly(source, replicates=request.replicates)
    with source.session.transaction():
        source.run("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        reading = direct.Reading(source.value("SELECT pg_export_snapshot()"), request.max_rate)
        direct.copy_rest(link, chosen, reading, adapts=True)
    mode = restore.Mode.DEFERRING if request.replicates else restore.Mode.PLAIN
    restore.create_late(link, restore.wanted(entries, target), mode)
    # The replicated tables have moved on since the snapshot, so only the source can tell a violation from that.
    deferred = target.state.deferred.all()
    violated = [entry for entry in restore.wanted(entries, target) if entry.key in deferred]
    restore.create(link, [entry for entry in violated if _has_orphans(source, entry)])
    for refusal in (*views.refresh(link, adapts=True), *views.broken(link)):
        refusals.record(target, refusal)


def forget_refusals(target: Database, entries: Sequence[Entry], *, is_first: bool) -> None:
    """Let the refused objects be tried again. One that exists without its owner or a privilege keeps its record.

    Before the first rehearsal, the follower has just built the indexes, which can take hours.
    """
    present = {(entry.key, entry.checksum): entry for entry in entries}
    restored = target.state.definitions.all()
    for refusal in refusals.read(target):
        entry = present.get((refusal.key, refusal.checksum))
        if not entry or not (refusal.key in restored if refusal.is_partial else is_first and entry.is_index):
            refusals.forget(target, refusal.key)


def _has_orphans(source: Database, foreign_key: Entry) -> bool:
    """True if rows of the source violate the foreign key.

    True also if the source cannot tell, so that the target's refusal is shown.
    """
    columns = source.run(FOREIGN_KEY, foreign_key.address[1]).fetchall()
    if not columns:
        return True
    child, parent, *_ = columns[0]
    parts = {
        "child": child,
        "parent": parent,
        "complete": " AND ".join(f"{own} IS NOT NULL" for *_, own, _ in columns),
        "equal": " AND ".join(f"{other} {own}" for *_, own, other in columns),
    }
    query = "SELECT 1 FROM {child} c WHERE {complete} AND NOT EXISTS (SELECT FROM {parent} p WHERE {equal}) LIMIT 1"
    orphans = sql.SQL(query).format(**{name: sql.SQL(text) for name, text in parts.items()})
    try:
        return bool(search_path.fetch(source, orphans))
    except psycopg.ProgrammingError:
        return True
