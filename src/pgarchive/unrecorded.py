"""Completes a history with the switches that were not recorded. No other module knows these sources.

Pure. Spilo, WAL-G and release 30bddb0 record no switch. Release 01e084f5 records only rollbacks, as *absences*. One
archive may have all of these next to recorded switches. The evidence, from strong to weak:

1. A recorded switch.
2. An absence: an object whose name has the times between which a timeline's data did not serve.
3. A base backup. Its data served when it began.
4. The upload times of WAL. They never overrule a recorded switch, and copying a bucket resets them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import pairwise

from pgarchive.contents import Contents
from pgarchive.history import TICK, Generation, History, Switch, SwitchKind
from pgarchive.locate import EARLIEST, LATEST, UNKNOWN, is_repetition

ABSENCES = "absences"
"""Directory beside the backups and the WAL of one major version."""
_TIME = "%Y%m%dT%H%M%S.%fZ"

Range = tuple[datetime, datetime]


@dataclass
class _Traces:
    """The times at which one generation started and finished its backups, stored WAL, and was absent."""

    generation: Generation
    started: list[datetime] = field(default_factory=list)
    finished: list[datetime] = field(default_factory=list)
    uploads: list[datetime] = field(default_factory=list)
    absences: list[Range] = field(default_factory=list)


def complete_history(recorded: History, directories: Iterable[tuple[Contents, Collection[str]]]) -> History:
    """Return ``recorded`` with the switches that the directories imply. Each comes with the names of its absences."""
    traces = _collect_traces(directories)
    events: list[tuple[datetime, int, Switch | Generation]] = [(one.time, 0, one) for one in recorded.switches]
    for one in traces:
        absences = _agreed(one.absences)
        for start, end in absences:
            events.append((start + TICK, 1, Switch(one.generation, UNKNOWN, start + TICK, SwitchKind.UNKNOWN)))
            events.append((end, 1, Switch(None, one.generation, end, SwitchKind.ROLLBACK)))
        # An absence starts at the last write, and an idle replica may have begun a backup after that.
        events += [(time, 2, one.generation) for time in one.started if not any(a < time < b for a, b in absences)]
    replay = _Replay(traces)
    for time, strength, event in sorted(events, key=lambda event: event[:2]):
        if isinstance(event, Generation):
            replay.add_backup(event, time)
        elif strength == 0:
            replay.add_record(event)
        else:
            replay.add_absence_limit(event)
    return replay.finish()


def _collect_traces(directories: Iterable[tuple[Contents, Collection[str]]]) -> list[_Traces]:
    """Return the traces of each generation. Timelines without a backup have an unknown identifier."""
    found: dict[str, _Traces] = {}
    unclaimed = []
    for contents, names in directories:
        for timeline in contents.latest_timelines:
            uploads = list(contents.index.times(timeline.numbers))
            branches = [branch for branch in contents.branches if branch.timeline == timeline]
            absences = list(_parse_absences(names, timeline.numbers))
            if not branches:
                unclaimed.append(_Traces(replace(UNKNOWN, major=contents.major), uploads=uploads, absences=absences))
            for branch in branches:
                traces = found.setdefault(branch.generation.identifier, _Traces(branch.generation))
                traces.started += [backup.started for backup in branch.backups]
                traces.finished += [backup.finished for backup in branch.backups]
                traces.uploads += uploads
                traces.absences += absences
    return [*found.values(), *unclaimed]


def _parse_absences(names: Iterable[str], timelines: Collection[int]) -> Iterator[Range]:
    """Yield the absences of these timelines. A name is ``TIMELINE_START_END``; others are skipped."""
    for name in names:
        with contextlib.suppress(ValueError):
            timeline, *times = name.split("_")
            start, end = (datetime.strptime(time, _TIME).replace(tzinfo=UTC) for time in times)
            if int(timeline, 16) in timelines and start < end:
                yield start, end


def _agreed(absences: Sequence[Range]) -> list[Range]:
    """Reduce overlapping absences to the time that they have in common, oldest first.

    Each member that kept the data wrote one. A member that lagged or was down reported too long a time.
    """
    found = set()
    for start, end in absences:
        starts, ends = zip(*(other for other in absences if other[0] < end and start < other[1]), strict=True)
        found.add((max(starts), min(ends)))
    return sorted((start, end) for start, end in found if start < end)


class _Replay:
    """Takes the evidence in the order of time, and adds a switch wherever the generation changes."""

    def __init__(self, traces: Sequence[_Traces]) -> None:
        self._traces = {one.generation.identifier: one for one in traces if one.generation.identifier}
        self._unclaimed = [one for one in traces if not one.generation.identifier]
        self._switches: list[Switch] = []
        self._last_record: Switch | None = None
        self._is_recorded = False
        """True if the last switch is a record."""
        self._last_signs: dict[Switch, datetime] = {}
        """For a switch that happened at some time before its ``time``: when its source certainly still served."""

    def add_record(self, switch: Switch) -> None:
        """Add a recorded switch. If it leaves other data than the current one, a switch before it is missing."""
        earlier = (self._last_record, *self._switches[-1:])
        if self._is_current(switch.target) and any(is_repetition(switch, one) for one in earlier):
            return
        self._last_record = switch
        if switch.source is None or not self._switches or self._reach(switch.source, switch.time):
            self._switches.append(switch)
        else:
            self._switch_late(switch.target, switch.time, switch.kind)
        self._is_recorded = True

    def add_absence_limit(self, switch: Switch) -> None:
        """Add the start or the end of an absence, unless stronger evidence has already made that switch."""
        if self._is_current(switch.source) if switch.source else not self._is_current(switch.target):
            self._switch(switch.target, switch.time, switch.kind)

    def add_backup(self, generation: Generation, started: datetime) -> None:
        if not self._reach(generation, started):
            self._switch_late(generation, started, SwitchKind.UNKNOWN)

    def finish(self) -> History:
        """Return the history. Data that returns later is not trusted from its last sign to its successor's first."""
        if not self._is_recorded:
            self._follow_uploads(LATEST, [*self._previous(), *self._unclaimed])
        switches = []
        for position, switch in enumerate(self._switches):
            returning = {later.target.identifier for later in self._switches[position:]}
            doubt = self._last_signs.get(switch, switch.time) + TICK
            if switch.source is not None and switch.source.identifier in returning and doubt < switch.time:
                switches += [replace(switch, target=UNKNOWN, time=doubt), replace(switch, source=UNKNOWN)]
            else:
                switches.append(switch)
        return History(tuple(switches))

    def _reach(self, generation: Generation, time: datetime) -> bool:
        """Add a rollback before ``time`` that the uploads show. Return True if ``generation`` is then current."""
        if not self._is_current(generation):
            expected = (one for one in self._previous() if one.generation.identifier == generation.identifier)
            self._follow_uploads(time, expected if self._is_recorded else self._previous())
        return self._is_current(generation)

    def _switch_late(self, target: Generation, time: datetime, kind: SwitchKind) -> None:
        """Switch at ``time``, although the current data may have stopped earlier."""
        last_sign = self._last_sign(time)
        switch = self._switch(target, time, kind)
        if switch.source is not None and switch.source.identifier:
            self._last_signs[switch] = last_sign

    def _follow_uploads(self, before: datetime, candidates: Iterable[_Traces]) -> None:
        """Switch to the data that stored WAL after the current data had stopped doing so."""
        if not self._switches or not self._switches[-1].target.identifier:
            return
        stopped = self._last_sign(before)
        later = [(time, one) for one in candidates for time in one.uploads if stopped < time < before]
        if later:
            self._switch(max(later, key=lambda upload: upload[0])[1].generation, stopped + TICK)

    def _previous(self) -> list[_Traces]:
        """Return the generations that served before. Those of a copied bucket have no WAL from that time."""
        served = {switch.target.identifier: following.time for switch, following in pairwise(self._switches)}
        return [
            traces
            for identifier, traces in self._traces.items()
            if identifier in served and min(traces.uploads, default=LATEST) < served[identifier]
        ]

    def _last_sign(self, before: datetime) -> datetime:
        """Return the last time before ``before`` at which the current data certainly served."""
        if not self._switches:
            return EARLIEST
        last = self._switches[-1]
        traces = self._traces.get(last.target.identifier, _Traces(last.target))
        return max([last.time, *(time for time in (*traces.uploads, *traces.finished) if time < before)])

    def _is_current(self, generation: Generation) -> bool:
        return bool(self._switches) and self._switches[-1].target.identifier == generation.identifier

    def _switch(self, target: Generation, time: datetime, kind: SwitchKind = SwitchKind.UNKNOWN) -> Switch:
        self._switches.append(Switch(self._switches[-1].target if self._switches else None, target, time, kind))
        self._is_recorded = False
        return self._switches[-1]
