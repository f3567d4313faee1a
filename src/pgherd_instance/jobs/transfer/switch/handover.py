"""Moves the writes from one side to the other.

The decision is one commit in a target, after all rows of all databases. Before it, any failure opens the source again.
After it, :func:`settle` completes the switch, however often it is interrupted. A return is the same move with
the sides exchanged.

This module only acts. :mod:`~pgherd_instance.jobs.transfer.decision` says when each side accepts writes.
"""

from __future__ import annotations

import contextlib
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
from pgherd_instance.jobs.transfer.servers import fence, pauses, tables
from pgherd_instance.jobs.transfer.servers.failures import Failure
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Transfer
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
    baselines = {link.target.name: Definitions() for link in links}
    for link in links:
        fence.install(link.source)
        if request.replicates and views.materialized(link):
            with _as_rehearsed(link):
                direct.copy_tables(link, tables.copied_directly(link.source, replicates=True))
                _refresh_views(link)
        if request.way_back:
            views.record_content(link)
            way_back.prepare(transfer, link)
            baselines[link.target.name].of(link.target)
    if refused := next(logins.obstacles_at_target(transfer, links), None):
        raise InstanceError(str(refused))
    for follower in followers:
        follower.definitions.of(follower.link.source)  # now, so that the pause needs no dump
    with _paused(links, Decision.SWITCHED, replicates=request.replicates) as began:
        for follower in followers:
            stray_writes.record(follower.link)
            with _as_rehearsed(follower.link):
                _complete(follower.link, follower.definitions.of(follower.link.source), replicates=request.replicates)
        last(links)
        if request.way_back:
            for link in links:
                link.target.state.definitions_at_switch.set(
                    definitions.checksum(baselines[link.target.name].of(link.target))
                )
                replication.replace_slot(link.back, SLOT_WITHIN)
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
    _copy_the_rest(link, replicates=replicates)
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
    with _paused(returning, Decision.RETURNED, replicates=True) as began, stray_writes.none_during_return(links):
        for link, known in zip(links, current, strict=True):
            if reason := way_back.watch(link, known):
                raise InstanceError(reason)
            fence.drain(link.source)
            with stray_writes.guarded(link, accepted) as guard:
                _copy_the_rest(link.back, replicates=True, adapts=True, guard=guard)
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

    opening = [link.target for link in links if is_behind(link.target)]
    for target in opening:
        target.state.decision.set(decision)
    for target in opening:
        replication.unsubscribe(target)
        target.keep_state_in_catalog()
        fence.open_(target)
    opened()
    for link in links:
        if is_behind(link.source):
            fence.close(link.source)  # again, in case a failover has lost it
            link.source.state.decision.set(decision)
            replication.enable(link.back)
            replication.unpublish(link.source)
            link.source.state.settled.set(decision)
    for target in opening:
        target.state.settled.set(decision)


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
def _paused(links: Sequence[Link], move: Decision, *, replicates: bool) -> Iterator[float]:
    """Stop the writes, and wait for the last change. If the block fails, the writes continue."""
    if replicates:
        for link in links:
            _require_current(link)
    began = time.monotonic()
    try:
        tokens = [_stop_writes(link.source, move) for link in links]
        for link in links:
            fence.drain(link.source)
            if unfenced := fence.unfenced(link.source):
                raise InstanceError(f"the table {unfenced[0].name} has just been created in {link.source}")
        _await_replicas(links[0].source)
        if replicates:
            for link in links:
                _require_current(link)
        yield began
        for link in links:
            pauses.hand_over(link)
        for link, token in zip(links, tokens, strict=True):
            if not fence.has_held(link.source, token):
                raise InstanceError(f"{link.source} was opened for writes in between")
    except BaseException:
        for link in links:
            # If this fails too, the next round of the worker repeats it.
            with contextlib.suppress(psycopg.Error), link.source.with_new_session() as source:
                fence.open_(source)
        raise


def _stop_writes(source: Database, move: Decision) -> str:
    with source.session.transaction():
        pauses.begin(source, move)
        return fence.close(source)


def _require_current(link: Link) -> None:
    if not replication.catches_up(link, CATCHES_UP_WITHIN):
        raise InstanceError(f"{link.target} did not catch up within {CATCHES_UP_WITHIN:.0f} s")


def _await_replicas(side: Database) -> None:
    """Give this cluster's replicas time to receive a fence or a decision, so that a failover does not undo it."""
    if side.server.is_local:
        position = side.value("SELECT pg_current_wal_lsn()::text")
        within(REPLICAS_WITHIN, lambda: not side.value(BEHIND, position))


def _copy_the_rest(
    link: Link, *, replicates: bool, adapts: bool = False, guard: direct.OverwriteGuard | None = None
) -> None:
    """Make the target equal to the fenced source. ``adapts`` is as for :func:`direct.copy_tables`."""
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
        result = compare.run(link, table, is_fenced=True)
        if result is None or result.difference:
            remaining.append(table)
    if replicates and remaining:
        sizes = tables.sizes(link.source)
        if large := [table.name for table in remaining if sizes[table.name] > direct.MAX_BYTES_IN_PAUSE]:
            raise InstanceError(f"the table {large[0]} of {link.source} is too large to copy while writes are stopped")
    direct.copy_rest(link, remaining, adapts=adapts, guard=guard)
