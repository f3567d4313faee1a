"""Choosing the backups for a point in time, and the errors if there are none."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta
from itertools import pairwise

import pytest

from pgarchive.choose import Choice, Impossible, Target, all_windows, choose, windows
from pgarchive.contents import Contents
from pgarchive.history import TICK, Generation, History, SwitchKind
from pgarchive.names import SEGMENT_SIZE, Timeline
from tests.pgarchive.timelines import DATA, absence, contents, full_backup, increment_on, time_of, with_history

FIRST = full_backup(10)
SECOND = increment_on(FIRST, 20)
THIRD = increment_on(SECOND, 30)
WHOLE = contents([FIRST, SECOND, THIRD], range(5, 40))
HOUR = timedelta(hours=1)
RESTORED = Generation("7720170718221850288", 17)
Hours = list[tuple[int, int]]


def chosen(archive: Contents, target: Target) -> list[str]:
    choice = choose(archive, target)
    assert isinstance(choice, Choice), choice
    return [backup.name for backup in choice.chain]


def refused(archive: Contents, target: Target) -> Impossible:
    choice = choose(archive, target)
    assert isinstance(choice, Impossible), choice
    return choice


@pytest.mark.parametrize(
    ("target", "chain"),
    [
        (Target(), [FIRST, SECOND, THIRD]),
        (Target(time=time_of(25)), [FIRST, SECOND]),
        (Target(time=SECOND.finished), [FIRST, SECOND]),
        (Target(time=SECOND.finished - timedelta(microseconds=1)), [FIRST]),
        (Target(lsn=SECOND.finish_lsn), [FIRST, SECOND]),
        (Target(lsn=SECOND.finish_lsn - 1), [FIRST]),
        (Target(immediate=True), [FIRST, SECOND, THIRD]),
    ],
)
def test_the_newest_backup_that_finished_before_the_target_is_chosen(target: Target, chain: list[object]) -> None:
    assert chosen(WHOLE, target) == [backup.name for backup in chain]  # type: ignore[attr-defined]


def test_a_target_before_the_first_backup_is_refused_with_its_end_time() -> None:
    answer = refused(WHOLE, Target(time=time_of(6)))
    assert answer == Impossible("no backup was finished before 2026-01-01 06:00:00+00:00", Target(time=FIRST.finished))


def test_a_target_after_the_archived_wal_is_refused_with_its_end_time() -> None:
    answer = refused(WHOLE, Target(time=time_of(50)))
    assert answer.nearest == Target(time=time_of(39))
    assert "lacks the WAL file 000000010000000000000028" in answer.reason


def test_a_gap_in_the_wal_is_named_and_not_crossed() -> None:
    archive = contents([FIRST, SECOND, THIRD], [*range(5, 25), *range(26, 40)])
    assert chosen(archive, Target(time=time_of(23))) == [FIRST.name, SECOND.name]
    answer = refused(archive, Target(time=time_of(26)))
    assert "lacks the WAL file 000000010000000000000019" in answer.reason
    assert answer.nearest == Target(time=time_of(24))
    assert chosen(archive, Target()) == [FIRST.name, SECOND.name, THIRD.name]
    assert [(window.start, window.end) for window in windows(archive, archive.newest_timeline)] == [
        (FIRST.finished, time_of(24)),
        (THIRD.finished, time_of(39)),
    ]


def test_the_latest_restorable_time_is_never_before_a_gap() -> None:
    archive = contents([FIRST], [*range(5, 25), *range(26, 40)])
    assert "lacks the WAL file 000000010000000000000019" in refused(archive, Target()).reason


def test_a_backup_without_its_wal_is_not_restorable() -> None:
    archive = contents([FIRST, SECOND], [*range(5, 20), *range(21, 40)])
    assert chosen(archive, Target(time=time_of(15))) == [FIRST.name]
    assert isinstance(choose(archive, Target(time=time_of(25))), Impossible)


def test_an_increment_without_its_parent_is_skipped() -> None:
    again = full_backup(15)
    archive = contents([FIRST, again, THIRD], range(5, 40))
    assert chosen(archive, Target()) == [again.name]


# Timeline 2 left 1 in segment 25.
PROMOTED = contents([FIRST, SECOND, THIRD], range(5, 40), {2: range(25, 45)}, t2=f"1\t0/{25 * SEGMENT_SIZE + 100:X}\tx")


def test_a_backup_outside_the_newest_timeline_is_skipped() -> None:
    assert chosen(PROMOTED, Target()) == [FIRST.name, SECOND.name]
    assert chosen(PROMOTED, Target(timeline=1)) == [FIRST.name, SECOND.name, THIRD.name]


def test_an_unknown_timeline_is_refused() -> None:
    answer = refused(PROMOTED, Target(timeline=7))
    assert answer == Impossible("the archive knows no timeline 7", Target())


def test_an_empty_archive_is_refused() -> None:
    assert refused(contents([], range(5)), Target()) == Impossible("the archive has no backup")


@pytest.mark.parametrize("generation", [RESTORED, DATA], ids=["restored", "cloned from the same source again"])
def test_a_time_before_the_data_was_swapped_is_still_restorable(generation: Generation) -> None:
    """Timeline 2 starts a new history: its history file names no ancestor."""
    after = full_backup(40, timeline=2, generation=generation)
    archive = contents([FIRST, SECOND, after], range(5, 35), {2: range(37, 50)}, t2="# new history\n")
    assert chosen(archive, Target(time=time_of(45))) == [after.name]
    assert chosen(archive, Target(time=time_of(15))) == [FIRST.name]
    assert chosen(archive, Target()) == [after.name]
    assert [window.start for window in all_windows(archive)] == [FIRST.finished, after.finished]
    assert refused(archive, Target(time=time_of(36))).nearest == Target(time=time_of(34))


def test_an_abandoned_timeline_is_not_a_separate_history() -> None:
    archive = contents(
        [FIRST], range(5, 20), {2: range(12, 40), 3: range(15, 25)}, t2="1\t0/C000000\n", t3="1\t0/F000000\n"
    )
    assert isinstance(choose(archive, Target(time=time_of(30))), Impossible)


GIVEN_UP = full_backup(21, timeline=2, generation=RESTORED)
ROLLED_BACK = contents([FIRST, GIVEN_UP], range(5, 40), {2: range(20, 26)}, t2="# new history\n")
"""Timeline 2 served from 19 to 26. Then the cluster returned to the data of timeline 1."""


def spans(archive: Contents) -> list[tuple[datetime, datetime]]:
    return [(window.start, window.end) for window in all_windows(archive)]


def test_a_rollback_without_a_record_is_found_by_the_wal_after_it() -> None:
    assert chosen(ROLLED_BACK, Target(time=time_of(24))) == [GIVEN_UP.name]
    assert chosen(ROLLED_BACK, Target(time=time_of(27))) == chosen(ROLLED_BACK, Target()) == [FIRST.name]


RECORDED = (
    History()
    .after(SwitchKind.RESTORE, DATA, RESTORED, time_of(19) + TICK)
    .after(SwitchKind.ROLLBACK, RESTORED, DATA, time_of(26))
)


@pytest.mark.parametrize(
    "archive",
    [
        pytest.param(with_history(ROLLED_BACK, RECORDED), id="switches"),
        pytest.param(with_history(ROLLED_BACK, absences=[absence(1, time_of(19), time_of(26))]), id="absence"),
    ],
)
def test_previous_data_does_not_answer_for_the_time_before_its_rollback(archive: Contents) -> None:
    assert spans(archive) == [
        (FIRST.finished, time_of(19)),
        (GIVEN_UP.finished, time_of(25)),
        (time_of(26), time_of(39)),
    ]
    answers = {hour: chosen(archive, Target(time=time_of(hour))) for hour in (19, 24, 26)}
    assert answers == {19: [FIRST.name], 24: [GIVEN_UP.name], 26: [FIRST.name]}
    before_its_backup = refused(archive, Target(time=time_of(20)))
    assert "the cluster had other data" in before_its_backup.reason
    assert before_its_backup.nearest == Target(time=GIVEN_UP.finished)
    assert chosen(archive, Target(time=time_of(24), timeline=1)) == [FIRST.name]


@pytest.mark.parametrize(
    ("recorded", "absent"),
    [
        pytest.param([(12, 14), (11, 15)], [(12, 14)], id="a replica lagged and returned later"),
        pytest.param([(12, 14), (20, 22), (11, 30)], [(12, 14), (20, 22)], id="a replica missed two rollbacks"),
        pytest.param([(12, 14), (13, 13), (18, 17)], [(12, 14)], id="empty records"),
    ],
)
def test_a_stale_member_does_not_hide_restorable_times(recorded: Hours, absent: Hours) -> None:
    archive = with_history(WHOLE, absences=[absence(1, time_of(start), time_of(end)) for start, end in recorded])
    gaps = [(previous[1], later[0]) for previous, later in pairwise(spans(archive))]
    assert gaps == [(time_of(start), time_of(end)) for start, end in absent]


def test_other_objects_among_the_absences_are_skipped() -> None:
    names = ["README", "00000001_now_later", "00000001_20260101T130000.000000Z", absence(7, time_of(12), time_of(14))]
    assert spans(with_history(WHOLE, absences=names)) == spans(WHOLE)


def test_the_end_of_the_archive_is_refused_until_new_data_has_a_backup() -> None:
    archive = contents([FIRST], range(5, 20), {2: range(20, 22)}, t2="# new history\n")
    recorded = with_history(archive, History().after(SwitchKind.RESTORE, DATA, RESTORED, time_of(19)))
    for each in (archive, recorded):
        assert "has no backup yet" in refused(each, Target()).reason


def test_the_speed_of_a_large_backup_enters_the_estimate_of_the_replay() -> None:
    def replay_seconds(backup_size: int, backup_seconds: int) -> float:
        started = FIRST.finished - timedelta(seconds=backup_seconds)
        choice = Choice((replace(FIRST, started=started, uncompressed_size=backup_size),), Timeline(1))
        assert choice.seconds == backup_seconds
        return replace(choice, wal_size=10 << 30).seconds - choice.seconds

    assert replay_seconds(10 << 30, 500) - replay_seconds(10 << 30, 100) == pytest.approx(400)
    assert replay_seconds(30 << 20, 500) == pytest.approx(replay_seconds(30 << 20, 1))


def test_a_window_names_the_file_that_is_missing_before_later_ones() -> None:
    (whole,) = all_windows(WHOLE)
    (broken,) = all_windows(contents([FIRST], [*range(5, 15), *range(16, 20)]))
    assert (whole.missing, broken.missing) == ("", "00000001000000000000000F")


def test_a_lost_history_file_is_named() -> None:
    without_backup = contents([full_backup(10)], range(10, 20), {2: range(20, 40)})
    with_backup = contents([full_backup(10), full_backup(30, timeline=2)], range(10, 20), {2: range(20, 40)})
    assert "00000002.history" in str(choose(without_backup, Target()))
    assert "00000002.history" in str(choose(with_backup, Target(time=time_of(25))))
    assert isinstance(choose(with_backup, Target()), Choice)
