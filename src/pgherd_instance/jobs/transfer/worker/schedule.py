"""Decides which databases a round of the worker visits, because a visit reads whole catalogs of the source.

A database that is ready is only polled: the worker lets the target catch up, and reads statistics that tell whether a
catalog has changed. Of many databases, a round polls a few. Statistics can be late or lost, so a switch is always
preceded by a visit of every database.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import psycopg

from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.rows import compare, replication, subscription_limit
from pgherd_instance.jobs.transfer.schema import catalogs, definitions
from pgherd_instance.jobs.transfer.servers.sides import Link, Transfer
from pgherd_instance.jobs.transfer.switch import handover
from pgjobs import Phase

MAX_POLLS = 60
"""Polls after which a database is visited anyway."""
READING_INTERVAL_FACTOR = 100
"""If temporary tables keep the catalogs changing, reading them takes at most one in so many seconds."""
MAX_PAUSE = 120.0
COPY_POLL_INTERVAL = 0.1
MAX_SHOWN = 3
RECORDS = "SELECT count(*), sum(xmin::text::bigint) FROM {name}.state"


@dataclass
class LastVisit:
    """The state of a ready database at its last visit. ``next_reading`` is a monotonic time."""

    report: Report
    source: catalogs.Activity
    target: object
    entries: object
    polls: int = 0
    next_reading: float = 0.0


class Schedule:
    """Chooses the databases of each round, and visits them.

    ``advance`` takes the next steps of a database. What is remembered here only saves work.

    ``visited`` is the number of databases that the last round has visited.
    """

    def __init__(self, transfer: Transfer, advance: Callable[[Follower], Report]) -> None:
        self._transfer = transfer
        self._advance = advance
        self._ready: dict[Follower, LastVisit] = {}
        self._waiting: set[Follower] = set()
        self._checked: dict[Follower, str] = {}
        self.visited = 0

    def make_all_due(self) -> None:
        self._ready.clear()

    def round(self, followers: Sequence[Follower]) -> dict[Follower, Report]:
        """Return the report of each database that has begun. An obstacle ends the round."""
        self.visited = 0
        self._poll(followers)
        reports = {one: self._ready[one].report for one in followers if one in self._ready}
        is_copying = False
        for follower in (one for one in followers if one not in self._ready):
            if is_copying and follower in self._waiting:
                continue  # one database at a time, so that the source stays usable
            self.visited += 1
            handover.undo(follower.link)
            waiting = follower.discard_if_outdated()
            is_new = not waiting and not follower.link.target.has_state()
            if is_new and is_copying:
                self._waiting.add(follower)
                continue
            self._waiting.discard(follower)
            activity = catalogs.activity(follower.link.source)
            if blocked := self._check(follower, is_new=is_new):
                return reports | {follower: blocked}
            reports[follower] = report = waiting or self._advance(follower)
            is_copying |= report.phase == Phase.COPY
            if report.phase == Phase.READY:
                self._ready[follower] = LastVisit(
                    report, activity, _target_fingerprint(follower.link), follower.definitions.entries
                )
        return reports

    def _check(self, follower: Follower, *, is_new: bool) -> Report | None:
        """Check everything once, and then a database before it begins and after its definitions have changed."""
        checksum = definitions.checksum(follower.definitions.of(follower.link.source))
        if not self._checked:
            obstacles = preflight.run(self._transfer, foresees=False).obstacles
        elif is_new or self._checked.get(follower, checksum) != checksum:
            obstacles = preflight.of_link(self._transfer.request, follower.link).obstacles
        else:
            obstacles = []
        if not obstacles:
            self._checked[follower] = checksum
        return blocked_by(obstacles)

    def _poll(self, followers: Sequence[Follower]) -> None:
        """Make the databases that have changed due for a visit. The dictionary has the order of the last polls."""
        self._ready = {one: last for one, last in self._ready.items() if one in followers}
        for follower in list(self._ready)[: subscription_limit.MAX_ENABLED]:
            last = self._ready.pop(follower)
            if self._is_unchanged(follower, last):
                self._ready[follower] = last

    def _is_unchanged(self, follower: Follower, last: LastVisit) -> bool:
        link = follower.link
        began = time.monotonic()
        last.polls += 1
        now = catalogs.activity(link.source)
        if last.polls > MAX_POLLS or now.rest != last.source.rest or _target_fingerprint(link) != last.target:
            return False
        if now.objects != last.source.objects and began >= last.next_reading:
            if follower.definitions.of(link.source) is not last.entries:
                return False
            last.source = now
            last.next_reading = began + READING_INTERVAL_FACTOR * (time.monotonic() - began)
        return not self._transfer.request.replicates or replication.catches_up(link, 2.0)


def blocked_by(obstacles: Sequence[str]) -> Report | None:
    more = f" (and {len(obstacles) - MAX_SHOWN} more; --check lists all)" if len(obstacles) > MAX_SHOWN else ""
    return Report(Phase.BLOCKED, ". ".join(obstacles[:MAX_SHOWN]) + more) if obstacles else None


def _target_fingerprint(link: Link) -> object:
    """Return a value that changes with the target's state, timeline or catalogs.

    A comparison on request voids a result in the state.
    """
    target = link.target
    return target.run(RECORDS).fetchall(), compare.timeline(target), catalogs.activity(target)


def pause(followers: Sequence[Follower], phase: Phase, seconds: float) -> None:
    """Sleep between two rounds. If they read whole catalogs, sleep longer for many or large ones.

    During the copy, the pause ends as soon as a database has no table left to wait for. The longer pause also ends as
    soon as any table is complete.
    """
    links = [one.link for one in followers]
    if _copy_ends([one.link for one in followers if one.awaits_tables and phase == Phase.COPY], seconds):
        return
    if phase in (Phase.READY, Phase.COMPARE):
        return
    with contextlib.suppress(psycopg.Error):  # the next round reports it
        sides = (side for link in links for side in (link.source, link.target) if side.server.is_local)
        local = next((side for side in sides if side.exists()), None)
        if local is None:
            return
        weight = len(links) / 10 + local.value("SELECT pg_relation_size('pg_class')") / 2**20
        end = time.monotonic() + min(MAX_PAUSE, seconds * weight) - seconds
        copying = _copies(links) if phase == Phase.COPY else None
        while time.monotonic() < end and (copying is None or (copying and copying == _copies(links))):
            time.sleep(min(1.0, seconds))


def _copy_ends(copying: Sequence[Link], seconds: float) -> bool:
    """Sleep, but return True as soon as the subscription of the first of these databases has copied its tables."""
    end = time.monotonic() + seconds
    with contextlib.suppress(psycopg.Error):  # the next round reports it
        while copying and time.monotonic() < end:
            time.sleep(COPY_POLL_INTERVAL)
            if not replication.is_copying(copying[0]):
                return True
    time.sleep(max(0.0, end - time.monotonic()))
    return False


def _copies(links: Sequence[Link]) -> list[list[int]]:
    return sorted(one.copies for one in subscription_limit.active(links[0].target).values() if one.copies)
