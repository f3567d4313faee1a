"""Moves the writes from one side to the other.

The decision is one commit in a target, after all rows of all databases. Before it, any failure opens the source again.
After it, :func:`settle` completes the switch, however often it is interrupted. A return is the same move with
the sides exchanged.

Clients wait for each login, so a pause visits each database three times (:mod:`servers.visits`): to close the source,
to complete the target, and to open it. The slots of a way back need a fourth visit.

This module only acts. :mod:`~pgherd_instance.jobs.transfer.decision` says when each side accepts writes.
"""

from __future__ import annotations

import contextlib
import itertools
import time
from collections.abc import Callable, Collection, Iterator, Sequence

import psycopg

from pgarchive.system.waiting import within
from pgherd_instance.jobs.transfer.decision import Decision
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.properties import logins
from pgherd_instance.jobs.transfer.rows import compare, direct, replication
from pgherd_instance.jobs.transfer.schema import definitions, refusals, restore, views
from pgherd_instance.jobs.transfer.schema.definitions import Definitions, Entry
from pgherd_instance.jobs.transfer.servers import fence, pauses, tables, visits
from pgherd_instance.jobs.transfer.servers.failures import Failure
from pgherd_instance.jobs.transfer.servers.sides import MORE_SESSIONS, Database, Link, Transfer
from pgherd_instance.jobs.transfer.servers.state import REHEARSAL_OUTDATED
from pgherd_instance.jobs.transfer.switch import stray_writes, way_back
from pgherd_instance.replication import limits
from pgherd_instance.system.errors import InstanceError

CATCHES_UP_WITHIN = 30.0
"""Seconds. It is fixed, because it bounds the pause. A target that needs longer before the pause must not cause one."""
SLOT_WITHIN = 10
REPLICAS_WITHIN = 2.0
BEHIND = """
SELECT count(*) FROM pg_stat_replication r WHERE flush_lsn < %s::pg_lsn
  AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical')
"""


def forward(transfer: Transfer, followers: Sequence[Follower], last: Callable[[Sequence[Link]], None]) -> float:
    """Decide the switch, and return the monotonic time at which writes stopped. Every follower must be ready.

    ``last`` runs after the last rows, while writes are stopped.
    Raises InstanceError or psycopg.Error. The decision may have been committed anyway.
    """
    request = transfer.request
    links = [follower.link for follower in followers]
    sources = {follower.link: follower.definitions for follower in followers}
    baselines = {link: Definitions() for link in links}

    def prepare(link: Link) -> None:
        fence.install(link.source)
        if request.replicates and views.materialized(link):
            with MORE_SESSIONS, _as_rehearsed(link):
                direct.copy_tables(link, tables.copied_directly(link.source, replicates=True))
                _refresh_views(link)
        if request.way_back:
            views.record_content(link)
            with MORE_SESSIONS:  # also keeps two threads from altering the subscriber's role at once
                way_back.prepare(transfer, link)
            baselines[link].of(link.target)
        sources[link].of(link.source)  # now, so that the pause needs no dump

    def complete(link: Link) -> None:
        stray_writes.record(link)
        with _as_rehearsed(link):
            _complete(link, sources[link].of(link.source), replicates=request.replicates)

    def begin_way_back(link: Link) -> None:
        link.target.state.definitions_at_switch.set(definitions.checksum(baselines[link].of(link.target)))
        replication.replace_slot(link.back, SLOT_WITHIN)

    visits.each(links, prepare, visits.COMPLEX)
    if refused := next(logins.obstacles_at_target(transfer, links), None):
        raise InstanceError(str(refused))
    with _paused(links, Decision.SWITCHED, complete, replicates=request.replicates) as began:
        last(links)
        if request.way_back:
            visits.each(links, begin_way_back)  # a visit of its own, because a new slot waits for the others' copies
    links[0].target.state.decision.set(Decision.SWITCHED)
    _await_replicas(links[0].target)
    return began


def _complete(link: Link, entries: Sequence[Entry], *, replicates: bool) -> None:
    """Give the target the remaining rows and definitions of the fenced source."""
    late = restore.wanted(entries, link.target)
    expected = link.target.state.deferred.all()
    new = (one.key for one in late if one.early or (replicates and one.key not in expected))
    if key := next(iter(definitions.changed(entries, link.target)), "") or next(new, ""):
        raise InstanceError(f"{key} has just changed in {link.source}")
    remaining = _remaining_tables(link, replicates=replicates)
    with MORE_SESSIONS if remaining or late or not replicates else contextlib.nullcontext():
        direct.copy_rest(link, remaining)
        restore.create_late(link, late, restore.Mode.FINAL)
        restore.create_unvalidated(link, restore.unvalidated(entries, link.target))
        if not replicates:
            _refresh_views(link)


def _refresh_views(link: Link) -> None:
    """Refresh the materialized views that were not refused. The user has accepted each refusal that is recorded."""
    views.require_refreshed(link, {refusal.key for refusal in refusals.read(link.target)})


@contextlib.contextmanager
def _as_rehearsed(link: Link) -> Iterator[None]:
    """Mark the rehearsal as outdated if the block fails.

    Rows can have changed since the rehearsal. If the target refuses them, the next rehearsal looks for a remedy.
    """
    try:
        yield
    except Failure:
        link.target.state.rehearsal.set(REHEARSAL_OUTDATED)
        raise


def back(links: Sequence[Link], current: Sequence[Definitions], accepted: Collection[str] = ()) -> float:
    """Decide to return to the source. ``current`` are the definitions of the targets. Otherwise as :func:`forward`.

    The return overwrites the stray writes of the source, so the user must have ``accepted`` them.
    """
    returning = [link.back for link in links]
    for link, known in zip(links, current, strict=True):
        if reason := way_back.watch(link, known):
            raise InstanceError(reason)
    stray_writes.require_none(links, accepted)
    for link in returning:
        compare.prove_small(link, compare.unproven(link, tables.replicated(link.source)))
        for table in compare.unproven(link, tables.replicated(link.source)):
            compare.run(link, table)
        views.require_refreshed(link, views.unchanged(link.back))
        fence.install(link.source)
    known_at = dict(zip(returning, current, strict=True))
    closed: dict[Link, stray_writes.Checksums] = {}

    def complete(link: Link) -> None:
        original = link.back
        closed[link] = stray_writes.record_return(link)
        if reason := way_back.watch(original, known_at[link]):
            raise InstanceError(reason)
        fence.drain(link.target)
        with MORE_SESSIONS, stray_writes.guarded(original, accepted) as guard:
            direct.copy_rest(link, _remaining_tables(link, replicates=True), adapts=True, guard=guard)

    with _paused(returning, Decision.RETURNED, complete, replicates=True) as began:
        visits.each(returning, lambda link: stray_writes.require_unchanged(link.source, closed[link]))
    returning[0].target.state.decision.set(Decision.RETURNED)
    _await_replicas(returning[0].target)
    return began


def settle(links: Sequence[Link], decision: Decision, opened: Callable[[], None] = lambda: None) -> None:
    """Follow a decision. The links point to the side that takes over, which opens even if the other is unreachable.

    ``opened`` is called as soon as that side takes writes.
    """

    def is_behind(database: Database) -> bool:
        # A database without a state has been cleaned up already.
        return database.has_state() and database.state.settled.get() != decision

    def open_target(link: Link) -> bool:
        if is_opening := is_behind(link.target):
            link.target.state.decision.set(decision)
            replication.unsubscribe(link.target)
            fence.open_(link.target)
        return is_opening

    def retire_source(link: Link) -> None:
        if is_behind(link.source):
            fence.close(link.source)  # again, in case a failover has lost it
            link.source.state.decision.set(decision)
            replication.enable(link.back)
            replication.unpublish(link.source)
            link.source.state.settled.set(decision)

    opening = list(itertools.compress(links, visits.each(links, open_target)))
    opened()
    visits.each(opening, lambda link: link.target.keep_state_in_catalog())
    visits.each(links, retire_source)
    visits.each(opening, lambda link: link.target.state.settled.set(decision))


def undo(link: Link) -> None:
    """Remove the traces of an attempt to switch that ended without a decision."""
    if link.source.state.decision.get():
        link.source.state.settled.delete()
        link.source.state.decision.delete()
    replication.unsubscribe(link.source)
    fence.open_(link.source)
    if link.target.has_state() and link.target.state.has_way_back.get():
        replication.unpublish(link.target)
        link.target.state.has_way_back.delete()


@contextlib.contextmanager
def _paused(
    links: Sequence[Link], move: Decision, complete: Callable[[Link], None], *, replicates: bool
) -> Iterator[float]:
    """Stop the writes, and ``complete`` each database after its last change. If anything fails, the writes continue."""

    def finish(link: Link) -> None:
        fence.drain(link.source)
        if replicates and not replication.has_nothing_to_deliver(link):
            _require_current(link)
        if unfenced := fence.unfenced(link.source):
            raise InstanceError(f"the table {unfenced[0].name} has just been created in {link.source}")
        complete(link)
        pauses.hand_over(link)

    if replicates:
        visits.each(links, _require_current, visits.COMPLEX)
        visits.each(links, replication.skip_confirmed_wal, visits.COMPLEX)
    began = time.monotonic()
    try:
        closures = visits.each(links, lambda link: _stop_writes(link.source, move))
        visits.each(links, finish, visits.COMPLEX)
        _await_replicas(links[0].source)
        yield began
        if opened := fence.opened_since(closures):
            raise InstanceError(f"{opened[0]} was opened for writes in between")
    except BaseException:
        visits.each(links, _resume_writes)
        raise


def _stop_writes(source: Database, move: Decision) -> fence.Closure:
    with source.session.transaction():
        pauses.begin(source, move)
        return fence.close(source)


def _resume_writes(link: Link) -> None:
    # If this fails too, the next round of the worker repeats it.
    with contextlib.suppress(psycopg.Error), link.source.with_new_session() as source:
        fence.open_(source)


def _require_current(link: Link) -> None:
    if not replication.catches_up(link, CATCHES_UP_WITHIN):
        raise InstanceError(f"{link.target} did not catch up within {CATCHES_UP_WITHIN:.0f} s")


def _await_replicas(side: Database) -> None:
    """Give this cluster's replicas time to receive a fence or a decision, so that a failover does not undo it."""
    if side.server.is_local:
        position = side.value("SELECT pg_current_wal_lsn()::text")
        within(REPLICAS_WITHIN, lambda: not side.value(BEHIND, position))


def _remaining_tables(link: Link, *, replicates: bool) -> list[tables.Table]:
    """Return the tables to copy, so that the target becomes equal to the fenced source."""
    with_rows = [table for table in tables.read(link.source) if table.has_rows]
    remaining = [table for table in with_rows if table.unreplicated or not replicates]
    replicated = [table for table in with_rows if replicates and not table.unreplicated]
    if replicated:
        subscribed = replication.subscribed(link)
        published = replication.published(link.source)
        if behind := [one.name for one in replicated if not subscribed.get(one.name) or one.name not in published]:
            raise InstanceError(f"the table {behind[0]} of {link.source} is not replicated yet")
    unproven = set(compare.unproven(link, replicated))
    ambiguous = limits.ambiguous_tables(link.source.session)
    # Even a current target counts, because it may have been updated after it applied the changes.
    misled = {index.table for index in limits.misleading_indexes(link.target.session)}
    for table in (one for one in replicated if one in unproven or one.oid in ambiguous or one.parts in misled):
        with MORE_SESSIONS:
            result = compare.run(link, table, is_fenced=True)
        if result is None or result.difference:
            remaining.append(table)
    if replicates and remaining:
        sizes = tables.sizes(link.source)
        if large := [table.name for table in remaining if sizes[table.name] > direct.MAX_BYTES_IN_PAUSE]:
            raise InstanceError(f"the table {large[0]} of {link.source} is too large to copy while writes are stopped")
    return remaining
