"""Rehearses each database once it follows its source, and again only if something has changed or was refused."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

import psycopg
from psycopg import sql

from pgarchive.system.progress import duration
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.properties import logins, new_database, roles
from pgherd_instance.jobs.transfer.rehearsal import endings, scratch
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.rows import direct
from pgherd_instance.jobs.transfer.schema import definitions, refusals, remedies, restore, search_path, views
from pgherd_instance.jobs.transfer.schema.definitions import Entry
from pgherd_instance.jobs.transfer.servers import failures, tables
from pgherd_instance.jobs.transfer.servers.failures import Backoff, Failure
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Transfer
from pgherd_instance.jobs.transfer.servers.state import REHEARSAL_BEGUN
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase
from pgjobs.transfer import Stage, TransferRequest

MAX_SHOWN = 3
LONG_REHEARSAL = 60.0
"""Seconds after which each error of a rehearsal blocks."""

FOREIGN_KEY = """
SELECT CASE WHEN c.relkind = 'r' THEN 'ONLY ' ELSE '' END || c.oid::regclass,
  CASE WHEN p.relkind = 'r' THEN 'ONLY ' ELSE '' END || p.oid::regclass, 'c.' || quote_ident(a.attname),
  'p.' || quote_ident(b.attname) || ' OPERATOR(' || o.oprnamespace::regnamespace || '.' || o.oprname || ')'
FROM pg_constraint k JOIN pg_class c ON c.oid = conrelid JOIN pg_class p ON p.oid = confrelid,
  unnest(conkey, confkey, conpfeqop) u (own, other, equals), pg_attribute a, pg_attribute b, pg_operator o
WHERE k.oid = %s AND (a.attrelid, a.attnum, b.attrelid, b.attnum, o.oid) = (c.oid, own, p.oid, other, equals)
"""


@dataclass
class _Attempt:
    digest: str
    failure: str = ""
    backoff: Backoff = field(default_factory=Backoff)


class Rehearsal:
    """Rehearses the switch of each database. ``say`` reports the start of a rehearsal."""

    def __init__(self, transfer: Transfer, say: Callable[[Link, Report], None]) -> None:
        self._transfer = transfer
        self._say = say
        self._attempts: dict[str, _Attempt] = {}
        self._refused: dict[str, Report] = {}
        self._logins_work = False

    def after(self, follower: Follower, report: Report) -> Report:
        """Return the follower's report, unless it is ready and the rehearsal fails."""
        if report.phase != Phase.READY:
            return report
        link = follower.link
        entries = follower.definitions.entries
        digest = self._digest(entries)
        attempt = self._attempts.get(link.target.name)
        if attempt is None or attempt.digest != digest:
            attempt = self._attempts[link.target.name] = _Attempt(digest)
        is_rehearsed = link.target.state.rehearsal.get() == digest
        if (not is_rehearsed and not attempt.failure) or (self._problem(link, attempt) and attempt.backoff.is_due):
            self._attempt(link, entries, attempt)
        if problem := self._problem(link, attempt):
            blocked = Report(Phase.BLOCKED, f"{link.source.name}: {problem}")
            if not attempt.failure:
                self._refused[link.target.name] = blocked
            return blocked
        return report._replace(message=report.message + link.target.state.rehearsal_notes.get())

    def is_complete(self, follower: Follower, report: Report | None) -> bool:
        """True if this report of :meth:`after` says that the database is ready, or only lacks an acceptance."""
        return report is not None and (
            report.phase == Phase.READY or report is self._refused.get(follower.link.target.name)
        )

    def of_logins(self, links: Sequence[Link]) -> Report | None:
        """Return a report if the target refuses the login of an application. The switch tries them itself."""
        if not self._logins_work and self._transfer.request.stage != Stage.SWITCH:
            if refused := next(logins.obstacles_at_target(self._transfer, links), None):
                return Report(Phase.BLOCKED, str(refused))
            self._logins_work = True
        return None

    def _digest(self, entries: Sequence[Entry]) -> str:
        request = self._transfer.request
        way_back = request.address if request.way_back else "none"
        return hashlib.sha256(f"{definitions.checksum(entries)} {way_back}".encode()).hexdigest()

    def _problem(self, link: Link, attempt: _Attempt) -> str:
        found = refusals.blocking(link.source.name, refusals.read(link.target), self._transfer.request.accepted)
        more = f" (and {len(found) - MAX_SHOWN} more)" if len(found) > MAX_SHOWN else ""
        return attempt.failure or ". ".join(map(str, found[:MAX_SHOWN])) + more

    def _attempt(self, link: Link, entries: Sequence[Entry], attempt: _Attempt) -> None:
        if not self._problem(link, attempt) or not link.target.state.rehearsal.get():
            self._say(link, Report(Phase.COMPARE, f"{link.source.name}: rehearsing the switch"))
        attempt.failure = ""
        self._logins_work = False
        _forget_refusals(link.target, entries, is_first=not link.target.state.rehearsal.get())
        link.target.state.rehearsal.set(REHEARSAL_BEGUN)
        began = time.monotonic()
        try:
            with attempt.backoff.attempt():
                link.target.state.rehearsal_notes.set("".join(f"; {note}" for note in self._rehearse(link, entries)))
                link.target.state.rehearsal.set(attempt.digest)
        except (psycopg.Error, InstanceError) as error:
            # The worker would repeat a long rehearsal at once, and keep the source busy.
            if not isinstance(error, Failure) and time.monotonic() - began < LONG_REHEARSAL:
                raise
            attempt.failure = str(failures.as_obstacle(error))
            link.close()

    def _rehearse(self, link: Link, entries: Sequence[Entry]) -> list[str]:
        """Return the notes. The cheap steps come first."""
        request = self._transfer.request
        notes = [*endings.fence_and_cleanup(link.source), *endings.fence_and_cleanup(link.target)]
        began = time.monotonic()
        _rehearse_content(request, link, entries)
        if not request.replicates and not request.max_rate:
            notes.append(f"their rehearsal took {duration(time.monotonic() - began)}")
        if request.way_back:
            endings.try_way_back(self._transfer, link)
        return notes


def _rehearse_content(request: TransferRequest, link: Link, entries: Sequence[Entry]) -> None:
    """Copy what the switch copies, and create what it creates, while the source takes writes.

    The target records what it refuses. Raises Failure if rows cannot arrive.

    With replication this happens in the target, whose rows the switch replaces again. With the dump method it happens
    in a scratch copy of the target, so that the switch still loads empty tables without indexes.
    """
    roles.copy(link, request)
    restore.create(link, [entry for entry in restore.wanted(entries, link.target) if entry.early])
    if request.replicates:
        _complete_copy(request, link, entries)
        return
    with scratch.copy_of(link) as copy:
        new_database.copy_properties(Link(link.source, copy))  # a copy lacks the settings of its template
        _complete_copy(request, Link(link.source, copy), entries)
        remedies.repeat(copy, link.target)
        for refusal in refusals.read(copy):
            refusals.record(link.target, refusal)


def _complete_copy(request: TransferRequest, link: Link, entries: Sequence[Entry]) -> None:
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


def _forget_refusals(target: Database, entries: Sequence[Entry], *, is_first: bool) -> None:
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
