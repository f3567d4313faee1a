"""The generation for a time, after random sequences of upgrades, restores and rollbacks.

The oracle is a diary of the data that accepted writes in each hour. It knows nothing of switches.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from random import Random

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from pgarchive.choose import Choice, Target, all_windows, choose
from pgarchive.contents import Contents
from pgarchive.history import TICK, Generation, History, Switch, SwitchKind
from pgarchive.locate import Refusal, locate
from pgarchive.names import Segment, Timeline
from pgarchive.sentinel import Backup
from pgarchive.unrecorded import complete_history
from tests.pgarchive.timelines import absence, full_backup, time_of

SEEDED = settings(derandomize=True, deadline=None, max_examples=60, database=None)
TODAY, ABSENCES, NO_RECORDS = "today", "01e084f5", "30bddb0"
KINDS = (SwitchKind.IN_PLACE, SwitchKind.LOGICAL, SwitchKind.RESTORE, SwitchKind.ROLLBACK, SwitchKind.CREATE)
MINUTE = timedelta(minutes=1)


@dataclass(frozen=True)
class Step:
    """A switch by a pod of ``release``, and for each following hour whether it has a backup."""

    kind: SwitchKind
    release: str
    backups: Sequence[bool]
    is_repeated: bool
    """A second member records the same switch later."""


@dataclass
class Data:
    generation: Generation
    timeline: int
    segments: dict[Segment, datetime] = field(default_factory=dict)
    backups: list[Backup] = field(default_factory=list)
    absences: list[str] = field(default_factory=list)


class Cluster:
    """Switches in the first minute of an hour, backs up until minute 30, and archives a segment at its end."""

    def __init__(self, steps: Sequence[Step]) -> None:
        self.diary: list[Data] = []
        self.all_data: list[Data] = []
        self.records: list[Switch] = []
        self._previous: Data | None = None
        for step in (replace(steps[0], kind=SwitchKind.CREATE), *steps[1:]):
            data = self._switch(step)
            for has_backup in step.backups:
                self.diary.append(data)
                number = len(data.segments) + 1
                data.segments[Segment(data.timeline, number)] = time_of(len(self.diary))
                if has_backup:
                    finished = time_of(len(self.diary)) - 30 * MINUTE
                    backup = full_backup(number, timeline=data.timeline, generation=data.generation)
                    data.backups.append(replace(backup, started=finished - 5 * MINUTE, finished=finished))

    def _switch(self, step: Step) -> Data:
        left, now = self.diary[-1] if self.diary else None, time_of(len(self.diary)) + MINUTE
        kind = SwitchKind.RESTORE if step.kind is SwitchKind.ROLLBACK and not self._previous else step.kind
        if kind is SwitchKind.ROLLBACK and self._previous:
            entered = self._previous
            if step.release == ABSENCES:
                last_write = max(entered.segments.values())
                entered.absences.append(absence(entered.timeline, last_write, now))
                entered.absences += [absence(entered.timeline, last_write - MINUTE, now + MINUTE)] * step.is_repeated
        else:
            major = (left.generation.major if left else 13) + (kind in (SwitchKind.IN_PLACE, SwitchKind.LOGICAL))
            entered = Data(Generation(str(9000 - len(self.all_data)), major), len(self.all_data) * 65536 + 1)
            self.all_data.append(entered)
        self._previous = None if kind is SwitchKind.CREATE else left
        if step.release == TODAY:
            switch = Switch(self._previous and self._previous.generation, entered.generation, now, kind)
            self.records += [switch, *[replace(switch, time=now + 45 * MINUTE)] * step.is_repeated]
        return entered

    def writes(self) -> Iterator[tuple[datetime, Data]]:
        """Yield two times of each hour, before and after its backup, with the data that accepted writes then."""
        for hour, data in enumerate(self.diary):
            yield from ((time_of(hour) + minutes * MINUTE, data) for minutes in (10, 40))

    def archives(self, copied: Random | None = None) -> list[Contents]:
        """Return the directory of each version. A copy of the bucket has later upload times in a random order."""
        directories = []
        for major in {data.generation.major for data in self.all_data}:
            own = [data for data in self.all_data if data.generation.major == major]
            segments = {segment: time for data in own for segment, time in data.segments.items()}
            if copied:
                segments = {segment: time_of(1000) + copied.random() * MINUTE for segment in segments}
            backups = sorted((backup for data in own for backup in data.backups), key=lambda backup: backup.finished)
            timelines = {data.timeline: Timeline(data.timeline) for data in own}
            names = [name for data in own for name in data.absences]
            directories.append((Contents(tuple(backups), segments, timelines, major=major), names))
        history = complete_history(History.of(self.records), directories)
        return [replace(contents, history=history) for contents, _ in directories]


def steps(*releases: str, backups: st.SearchStrategy[list[bool]] | None = None) -> st.SearchStrategy[list[Step]]:
    hours = st.lists(st.booleans(), min_size=1, max_size=2) if backups is None else backups
    step = st.builds(
        Step, st.sampled_from((*KINDS, SwitchKind.ROLLBACK)), st.sampled_from(releases), hours, st.booleans()
    )
    return st.lists(step, min_size=1, max_size=8)


def restored(archives: Sequence[Contents], time: datetime) -> list[str]:
    """Return the identifier of what each directory would restore."""
    found = []
    for contents in archives:
        choice = choose(contents, Target(time=time))
        found += [str(choice.chain[-1].system_identifier)] if isinstance(choice, Choice) else []
    return found


def restorable(time: datetime, data: Data) -> list[str]:
    return [data.generation.identifier] if any(backup.finished <= time for backup in data.backups) else []


@SEEDED
@given(steps(TODAY), st.randoms(use_true_random=False))
def test_the_records_name_the_data_that_accepted_writes(sequence: list[Step], order: Random) -> None:
    cluster = Cluster(sequence)
    uploaded = order.sample(cluster.records * 2, 2 * len(cluster.records))
    history = History.from_json(json.dumps(History.of(uploaded).document))
    for time, data in cluster.writes():
        assert locate(history, time) == data.generation
    assert locate(history, None) == cluster.diary[-1].generation
    assert isinstance(locate(history, time_of(0)), Refusal)


@SEEDED
@given(steps(TODAY), st.integers(1, 7))
def test_a_missing_record_is_noticed(sequence: list[Step], lost: int) -> None:
    """The next switch leaves data that no record has entered."""
    cluster = Cluster([replace(step, is_repeated=False) for step in sequence])
    records = cluster.records
    if lost + 1 < len(records) and records[lost + 1].source:
        history = History.of(records[:lost] + records[lost + 1 :])
        for time, data in cluster.writes():
            located = locate(history, time)
            assert located == data.generation or isinstance(located, Refusal)


@SEEDED
@given(steps(TODAY), st.none() | st.builds(Random, st.integers(0, 9)))
def test_each_time_with_a_backup_restores_its_data_even_from_a_copy(
    sequence: list[Step], copied: Random | None
) -> None:
    cluster = Cluster(sequence)
    archives = cluster.archives(copied)
    windows = [window for contents in archives for window in all_windows(contents)]
    for time, data in cluster.writes():
        assert restored(archives, time) == restorable(time, data)
        assert sum(window.start <= time <= window.end for window in windows) == len(restorable(time, data))


@SEEDED
@given(steps(TODAY, ABSENCES))
@example([Step(SwitchKind.ROLLBACK, release, [True], False) for release in (TODAY, TODAY, ABSENCES, TODAY)])
@example([Step(SwitchKind.ROLLBACK, one, [n == 1], False) for n, one in enumerate((TODAY, TODAY, ABSENCES, TODAY))])
def test_absences_and_records_may_be_mixed(sequence: list[Step]) -> None:
    cluster = Cluster(sequence)
    archives = cluster.archives()
    for time, data in cluster.writes():
        assert restored(archives, time) == restorable(time, data)


@SEEDED
@given(steps(TODAY, ABSENCES, NO_RECORDS, backups=st.sampled_from([[True], [True, False], [False, True]])))
def test_without_records_a_backup_in_each_period_is_enough(sequence: list[Step]) -> None:
    cluster = Cluster(sequence)
    archives = cluster.archives()
    for time, data in cluster.writes():
        # Until the data that returned has a backup again, the archive may not show that it has returned.
        since = max(
            (hour for hour, other in enumerate(cluster.diary) if other is not data and time_of(hour) < time), default=0
        )
        is_shown = any(time_of(since) < backup.started <= time for backup in data.backups)
        assert restored(archives, time) in ([restorable(time, data)] if is_shown else [restorable(time, data), []])
    assert locate(archives[0].history, None) == cluster.diary[-1].generation


@SEEDED
@given(st.lists(st.sampled_from(KINDS[:3]), min_size=1, max_size=5), st.builds(Random, st.integers(0, 9)))
def test_a_copy_without_records_shows_no_rollback(kinds: list[SwitchKind], copied: Random) -> None:
    cluster = Cluster([Step(kind, NO_RECORDS, [True, False], False) for kind in kinds])
    assert locate(cluster.archives(copied)[0].history, None) == cluster.diary[-1].generation


@pytest.mark.parametrize("kind", [SwitchKind.IN_PLACE, SwitchKind.ROLLBACK])
def test_a_replica_may_record_the_switch_of_a_released_leader_late(kind: SwitchKind) -> None:
    cluster = Cluster([Step(one, ABSENCES, [True], False) for one in (SwitchKind.CREATE, SwitchKind.RESTORE, kind)])
    left, entered = cluster.diary[-2:]
    cluster.records.append(Switch(left.generation, entered.generation, time_of(2) + 45 * MINUTE, kind))
    archives = cluster.archives()
    for time, data in cluster.writes():
        assert restored(archives, time) == restorable(time, data)


OLD, NEW = Generation("1", 17), Generation("2", 18)


def test_a_switch_belongs_to_the_data_that_it_enters() -> None:
    history = History().after(SwitchKind.IN_PLACE, OLD, NEW, time_of(5))
    assert [locate(history, time) for time in (time_of(0), time_of(5) - TICK, time_of(5))] == [OLD, OLD, NEW]


def test_a_clock_that_is_behind_does_not_reorder_the_switches() -> None:
    upgraded = History.begin(OLD, time_of(1)).after(SwitchKind.IN_PLACE, OLD, NEW, time_of(5))
    assert upgraded.after(SwitchKind.IN_PLACE, OLD, NEW, time_of(6)) == upgraded
    rolled_back = upgraded.after(SwitchKind.ROLLBACK, NEW, OLD, time_of(4))
    assert locate(History.from_json(json.dumps(rolled_back.document)), None) == OLD


def test_a_later_release_may_add_fields_and_kinds() -> None:
    switch = Switch(OLD, NEW, time_of(1), SwitchKind.UNKNOWN)
    assert History.parse({"switches": [{**switch.document, "kind": "merge", "by": 1}], "more": 1}).switches == (switch,)


@pytest.mark.parametrize(
    "text", ["", "[]", "{}", '{"switches": [1]}', '{"switches": [{"from": null, "time": "2026"}]}']
)
def test_a_damaged_history_is_an_error(text: str) -> None:
    with pytest.raises(ValueError, match=r"."):
        History.from_json(text)
