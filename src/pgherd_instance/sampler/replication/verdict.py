"""Turns a series of readings into a report. Pure: the caller gives the time, in Unix seconds."""

from __future__ import annotations

import re
from textwrap import shorten
from typing import NamedTuple

from pgarchive.wal_records import PAGE
from pgherd_instance.sampler.files import Cluster
from pgherd_instance.sampler.replication.reading import Obstacle, Offer, Reading
from pgjobs import writer
from pgjobs.replication import Cause, Fault, Mode, Report, Stage

PATIENCE = 35.0
"""Seconds after which a failure is a fault. A switchover takes less, and a query delays the replay by 30 at most."""
SILENT_ARCHIVE = 30.0
"""Seconds after which the next heartbeat of an archive is due. :data:`PATIENCE` begins then."""
RECONNECTION = 45.0
"""Seconds for which a second writer is reported without its connection. Its operator may be being replaced."""
PRECISION = 60.0
"""Seconds by which ``complete_until`` must grow to be published again. Each change is a write to the pod."""
MOST_GOALS = 1000
LONGEST_DETAIL = 300
_WAITS_FOR_WAL = ("RecoveryWalStream", "RecoveryWalAll", "RecoveryRetrieveRetryInterval")
_WAITS_FOR_QUERY = re.compile("^Lock:|^Buffer|RecoveryConflict")
_AWAITED = re.compile(r"\s*(?:any|first)?\s*(\d+)\s*\(", re.IGNORECASE)


class _Goal(NamedTuple):
    position: int
    noticed: float
    offered: float


class Progress:
    """Follows one position on its way to its goals. ``proved`` is the time of the last goal that it has reached."""

    def __init__(self) -> None:
        self._goals: list[_Goal] = []
        self._blocked: float | None = None
        self.proved = 0.0

    def note(self, position: int, answer: Offer | Obstacle, now: float) -> None:
        if isinstance(answer, Offer):
            # After a failover, the new source may never have the last positions of the previous one.
            self._goals = [goal for goal in self._goals if goal.position <= answer.position]
            self._goals.append(_Goal(answer.position, now, now - answer.age))
        elif self._blocked is None:
            self._blocked = now
        reached = [goal for goal in self._goals if goal.position <= position]
        if reached and isinstance(answer, Offer):
            self._blocked = None
        self.proved = max([self.proved, *(goal.offered for goal in reached)])
        self._goals = self._goals[len(reached) :]
        if len(self._goals) > MOST_GOALS:
            self._goals = self._goals[::2]

    def failing_since(self, now: float) -> float | None:
        """Return the start of a failure that has lasted; None without one."""
        since = min(self._goals[0].noticed if self._goals else now, now if self._blocked is None else self._blocked)
        return since if now - since >= PATIENCE else None


class ArchiveActivity:
    """Tells whether a source may still write to its archive, which a standby's operator cannot read.

    A heartbeat of unknown age counts as new. Without heartbeats, only the arrival of WAL shows anything.
    """

    def __init__(self) -> None:
        self._last: Offer | None = None
        self._changed: float | None = None
        self._is_read = False

    def note(self, answer: Offer | Obstacle, now: float) -> None:
        self._is_read = True
        if isinstance(answer, Obstacle):
            return
        if answer.heartbeat:
            has_changed = self._last is None or answer.heartbeat != self._last.heartbeat
        else:
            has_changed = self._last is not None and answer.position != self._last.position
        self._last, self._changed = answer, now if has_changed else self._changed

    def may_be_written(self, now: float) -> bool:
        return not self._is_read or (self._changed is not None and now - self._changed < writer.SILENCE)


class Verdict:
    """Judges a member while it keeps its role and its leader."""

    def __init__(self) -> None:
        self._progress = {stage: Progress() for stage in Stage}
        self._report = Report(Mode.CHECKING)
        self._heartbeat, self._heard = "", 0.0
        self._second_writer, self._second_writer_seen = "", 0.0

    def of_primary(self, reading: Reading, cluster: Cluster, now: float) -> Report:
        obstacle = _commit_obstacle(reading, cluster.synchronous)
        self._progress[Stage.COMMIT].note(0, obstacle or Offer(0), now)
        fault = self._fault(Stage.COMMIT, obstacle, now) if obstacle else None
        if reading.second_writer or now - self._second_writer_seen >= RECONNECTION:
            self._second_writer, self._second_writer_seen = reading.second_writer, now
        self._report = Report(Mode.PRIMARY, fault, second_writer=self._second_writer)
        return self._report

    def of_follower(
        self, reading: Reading, cluster: Cluster, answer: Offer | Obstacle, now: float, unmarked: Obstacle | None = None
    ) -> Report:
        """``answer`` is that of the source that :func:`mode_of` names. ``unmarked`` is that of a delay's marker."""
        mode, is_held = mode_of(reading, cluster), _is_held(reading, cluster)
        answer = self._unless_silent(answer, now)
        if mode is Mode.ARCHIVE and is_held and isinstance(answer, Offer):
            answer = Offer(reading.received)  # the WAL waits in the archive, and is fetched when it is due
        receiving, replaying = self._progress[Stage.RECEIVE], self._progress[Stage.REPLAY]
        receiving.note(reading.received, answer, now)
        is_excused = is_held or _awaits_rest_of_record(reading)
        replaying.note(reading.received if is_excused else reading.replayed, Offer(reading.received), now)

        fault = self._fault(Stage.RECEIVE, _receive_obstacle(reading, answer), now)
        fault = fault or self._fault(Stage.REPLAY, _own_obstacle(reading) or Obstacle(Cause.BEHIND), now)
        # WAL from the archive is withheld without a marker.
        unmarked = unmarked if reading.receiver else None
        self._progress[Stage.DELAY].note(0, unmarked or Offer(0), now)
        if fault or receiving.proved:
            replays_late, until = cluster.is_delayed or reading.has_target, self._complete_until(reading, mode, fault)
            fault = fault or (self._fault(Stage.DELAY, unmarked, now) if unmarked else None)
            self._report = Report(mode, fault, until, replays_late)
        return self._report

    def _unless_silent(self, answer: Offer | Obstacle, now: float) -> Offer | Obstacle:
        if isinstance(answer, Obstacle) or not answer.heartbeat:
            return answer
        if answer.heartbeat != self._heartbeat:
            self._heartbeat, self._heard = answer.heartbeat, now
        return Obstacle(Cause.ARCHIVE_SILENT) if now - self._heard >= SILENT_ARCHIVE else answer

    def _fault(self, stage: Stage, obstacle: Obstacle, now: float) -> Fault | None:
        """A fault keeps its start, and a cause its first detail, because errors differ in request IDs and times."""
        since, before = self._progress[stage].failing_since(now), self._report.fault
        if since is None:
            return None
        if before and (before.stage, before.cause) == (stage, obstacle.cause):
            return before
        detail = shorten(obstacle.detail, LONGEST_DETAIL, placeholder=" …")
        return Fault(stage, obstacle.cause, before.since if before else int(since), detail)

    def _complete_until(self, reading: Reading, mode: Mode, fault: Fault | None) -> int:
        """An archive lacks its source's current segment, so reaching its end proves nothing about a time."""
        until, published = reading.replayed_until, self._report.complete_until
        if mode is Mode.STREAM:
            if fault is None:
                return 0
            until = max(until, min(self._progress[stage].proved for stage in (Stage.RECEIVE, Stage.REPLAY)))
        return published if 0 <= until - published < PRECISION else int(until)


def mode_of(reading: Reading, cluster: Cluster) -> Mode:
    """Return the source to check. PostgreSQL does not begin to stream while an archive has WAL that it must delay."""
    should_stream = bool(reading.conninfo) and (reading.receiver is not None or not _is_held(reading, cluster))
    return Mode.ARCHIVE if cluster.follows_archive and not should_stream else Mode.STREAM


def _is_held(reading: Reading, cluster: Cluster) -> bool:
    """True if the replay waits because the standby's settings ask for that."""
    is_asked = reading.has_target if reading.is_paused else cluster.is_delayed and reading.is_delaying
    return is_asked and not reading.suspended


def _awaits_rest_of_record(reading: Reading) -> bool:
    """True if the received WAL ends inside a record. That happens only at the end of a page."""
    return reading.received % PAGE == 0 and reading.wait.endswith(_WAITS_FOR_WAL) and not reading.suspended


def _receive_obstacle(reading: Reading, answer: Offer | Obstacle) -> Obstacle:
    """Without a receiver, it is the replay that fetches WAL or starts one. So its obstacle is the cause then."""
    if isinstance(answer, Obstacle) and answer.cause is not Cause.NO_STREAM:
        return answer
    own = _own_obstacle(reading) if reading.suspended or reading.receiver is None else None
    return own or (answer if isinstance(answer, Obstacle) else Obstacle(Cause.BEHIND))


def _own_obstacle(reading: Reading) -> Obstacle | None:
    if reading.suspended:
        return Obstacle(Cause.SUSPENDED, reading.suspended)
    if reading.is_paused:
        return Obstacle(Cause.PAUSED)
    if reading.is_delaying:
        return Obstacle(Cause.DELAYED, f"recovery_min_apply_delay is {reading.delay}")
    return Obstacle(Cause.CONFLICT) if _WAITS_FOR_QUERY.search(reading.wait) else None


def _commit_obstacle(reading: Reading, desired: int) -> Obstacle | None:
    """Compare the number of standbys for which a commit waits with the desired and the connected ones."""
    number = _AWAITED.match(reading.standby_names)
    awaited = int(number[1]) if number else int(bool(reading.standby_names))
    names = f"synchronous_standby_names is '{reading.standby_names}'"
    if awaited < desired:
        return Obstacle(Cause.TOO_FEW_AWAITED, names)
    if reading.commit_level in ("off", "local"):
        return Obstacle(Cause.LOCAL_COMMITS, f"synchronous_commit is {reading.commit_level}") if desired else None
    return Obstacle(Cause.TOO_MANY_AWAITED, names) if awaited > reading.confirming else None
