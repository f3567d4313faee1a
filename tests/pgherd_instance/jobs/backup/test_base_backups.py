"""When a base backup is due, which member takes it, and when a replica is built from one."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from pgarchive.choose import Choice, Target, all_windows, choose
from pgarchive.codec.codec import codec_of
from pgarchive.contents import Tail
from pgarchive.names import Segment, Timeline
from pgarchive.system.numbers import DEFAULT_SCHEDULE as SCHEDULE
from pgherd_instance.jobs.backup import archive_status, soundness
from pgherd_instance.jobs.backup.archive_status import Check
from pgherd_instance.jobs.backup.base_backups import (
    GRACE_PERIOD,
    Duty,
    Plan,
    Settings,
    Unfinished,
    choose_member,
    decide,
    duty_of,
    key_expiry,
    key_warning,
    settings_of,
)
from pgherd_instance.jobs.backup.soundness import Soundness, UnarchivedWal, has_gap
from pgherd_instance.jobs.copy.from_archive import Leader, too_far
from pgherd_instance.system import supervision
from tests.pgarchive.keyrings import keyring, secret_key
from tests.pgarchive.timelines import contents, full_backup, increment_on, time_of

LAST = datetime(2026, 1, 5, 1, tzinfo=UTC)
NEXT = LAST + timedelta(days=1)
BEFORE = contents([replace(full_backup(20), started=LAST - timedelta(hours=2))], range(10, 30))
AHEAD = contents([replace(full_backup(20), started=LAST + timedelta(days=365))], range(10, 30))
SINCE = contents([replace(full_backup(20), started=LAST + timedelta(minutes=1))], range(10, 30))


def member(name: str, role: str, lag: object = 0, state: str = "streaming") -> dict[str, Any]:
    return {"name": name, "role": role, "lag": lag, "state": "running" if role == "leader" else state}


CLUSTER = [member("a", "leader"), member("b", "sync_standby"), member("c", "replica"), member("d", "replica")]


def test_a_backup_is_due_if_none_was_taken_since_the_scheduled_time() -> None:
    now = LAST + timedelta(hours=3)
    assert decide(SINCE, Unfinished(), SCHEDULE, Duty.YES, now) == Plan(False, NEXT)
    assert decide(BEFORE, Unfinished(), SCHEDULE, Duty.YES, now) == Plan(True, NEXT)
    assert decide(AHEAD, Unfinished(), SCHEDULE, Duty.YES, now) == Plan(True, NEXT)
    assert decide(BEFORE, Unfinished(), SCHEDULE, Duty.NO, now) == Plan(False, now + GRACE_PERIOD)
    assert decide(BEFORE, Unfinished(now - timedelta(minutes=1)), SCHEDULE, Duty.YES, now) == Plan(
        False, now + GRACE_PERIOD
    )
    assert decide(BEFORE, Unfinished(now - timedelta(hours=1)), SCHEDULE, Duty.YES, now) == Plan(True, NEXT)


def test_an_interrupted_first_backup_does_not_delay_the_next_attempt() -> None:
    now = LAST + timedelta(hours=3)
    assert decide(contents([], range(10, 30)), Unfinished(now - timedelta(minutes=1)), SCHEDULE, Duty.YES, now).make


def test_a_member_repeats_its_interrupted_backup_as_soon_as_it_has_the_duty() -> None:
    now, minute = LAST + timedelta(hours=3), timedelta(minutes=1)
    interrupted = Unfinished(own=now - minute)
    assert decide(BEFORE, interrupted, SCHEDULE, Duty.YES, now).make
    assert decide(BEFORE, interrupted, SCHEDULE, Duty.NO, now) == Plan(False, now + minute)
    taken_over = replace(interrupted, of_others=now)
    assert decide(BEFORE, taken_over, SCHEDULE, Duty.YES, now) == Plan(False, now + GRACE_PERIOD)


def test_the_primary_waits_for_a_replica_and_then_takes_the_backup() -> None:
    soon, late = LAST + timedelta(minutes=5), LAST + timedelta(minutes=16)
    assert not decide(BEFORE, Unfinished(), SCHEDULE, Duty.FALLBACK, soon).make
    assert decide(BEFORE, Unfinished(), SCHEDULE, Duty.FALLBACK, late).make


@pytest.mark.parametrize(
    ("members", "from_replica", "chosen"),
    [
        (CLUSTER, None, "c"),
        (CLUSTER, "false", "a"),
        (CLUSTER[:2], None, "b"),
        (CLUSTER[:1], None, "a"),
        (CLUSTER[:1], "true", ""),
        ([CLUSTER[0], member("c", "replica", lag=1 << 30), member("d", "replica", lag="unknown")], None, "a"),
        ([CLUSTER[0], member("c", "replica", state="starting"), CLUSTER[3]], None, "d"),
        ([], None, ""),
    ],
)
def test_an_up_to_date_replica_takes_the_backup(
    members: list[dict[str, Any]], from_replica: str | None, chosen: str
) -> None:
    assert choose_member(members, from_replica) == chosen


def test_unusable_settings_delete_nothing_and_stop_no_backup() -> None:
    assert settings_of({"BACKUP_NUM_TO_RETAIN": " 7 ", "BACKUP_SCHEDULE": "@daily"}) == Settings("0 0 * * *", 7)
    assert settings_of({}) == Settings(SCHEDULE, 5)
    zero = settings_of({"BACKUP_NUM_TO_RETAIN": "0"})
    assert (zero.retained, zero.problem.endswith("all backups are kept")) == (None, True)
    found = settings_of({"BACKUP_NUM_TO_RETAIN": "2 weeks", "BACKUP_SCHEDULE": "at noon"})
    assert (found.schedule, found.retained) == (SCHEDULE, None)
    assert "BACKUP_NUM_TO_RETAIN is '2 weeks'; write a whole number without a unit" in found.problem
    assert "BACKUP_SCHEDULE is 'at noon'" in found.problem


def test_the_primary_takes_the_first_backup() -> None:
    turns = {name: duty_of(name, CLUSTER, None, first=True) for name in "abcd"}
    assert turns == {"a": Duty.YES, "b": Duty.NO, "c": Duty.NO, "d": Duty.NO}
    assert duty_of("a", CLUSTER, None, first=False) is Duty.FALLBACK
    assert duty_of("a", CLUSTER, "true", first=False) is Duty.NO


def test_a_replica_is_built_from_the_archive_if_that_is_cheaper() -> None:
    backup = replace(full_backup(20), catalog_size=1 << 30)
    archive = contents([backup], range(10, 30))
    choice = choose(archive, Target(time=time_of(25)))
    assert isinstance(choice, Choice)

    def reason(behind: int, system_identifier: int = backup.system_identifier) -> str:
        return too_far(choice, Leader(system_identifier, 1, backup.start_lsn + behind), 1 << 30, 0.3)

    assert reason(300 << 20) == ""
    assert "400 MB of WAL were written since" in reason(400 << 20)
    assert "has system identifier 7720170718221850287, not 5" in reason(0, 5)


def test_growth_since_the_full_backup_counts_towards_the_size() -> None:
    """Increments of earlier versions recorded only their own size."""
    chain = [replace(full_backup(12), catalog_size=1 << 30)]
    chain.append(replace(increment_on(chain[0], 20), catalog_size=1 << 30, uncompressed_size=1 << 30))
    archive = contents(chain, range(10, 30))
    choice = choose(archive, Target(time=time_of(25)))
    assert isinstance(choice, Choice)
    leader = Leader(chain[1].system_identifier, 1, chain[1].start_lsn + (400 << 20))
    assert too_far(choice, leader, 1 << 30, 0.3) == ""


def test_a_repeated_request_makes_no_second_backup(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The operator repeats it until the member names it, which takes longer than a small backup."""
    data, file = tmp_path / "data", tmp_path / "patroni.yml"
    file.write_text(json.dumps({"postgresql": {"data_dir": str(data)}}))
    monkeypatch.setenv(supervision.PATRONI_YML, str(file))
    archive_status.request_backup(["first"])
    assert archive_status.read(data) == {"wanted": True, "requested": "first"}
    archive_status.record_backups(data, Check(SINCE), "first")
    facts = archive_status.read(data)
    assert (facts["answered"], "wanted" in facts) == ("first", False)
    archive_status.request_backup(["first"])
    assert archive_status.requested(data) == ""

    archive_status.request_backup(["second"])
    archive_status.record_backups(data, Check(SINCE))
    assert archive_status.requested(data) == "second", "a scheduled backup had begun before"
    archive_status.record_failure(data, "no room", "second")
    facts = archive_status.read(data)
    assert (facts["answered"], facts["unsaved"], "wanted" in facts) == ("second", "no room", False)
    archive_status.request_backup([])
    assert archive_status.requested(data)


def test_a_full_backup_in_place_of_an_increment_says_why(tmp_path: Path) -> None:
    full = replace(SINCE.backups[-1], no_increment="summarize_wal is off")
    archive_status.record_backups(tmp_path / "data", Check(replace(SINCE, backups=(full,))))
    assert archive_status.read(tmp_path / "data")["full_because"] == "summarize_wal is off"


def test_times_before_a_gap_can_still_be_restored(tmp_path: Path) -> None:
    """WAL is missing between the two backups."""
    backups = [full_backup(20), full_backup(40)]
    archive_status.record_backups(tmp_path / "data", Check(contents(backups, [*range(20, 30), *range(40, 50)])))
    facts = archive_status.read(tmp_path / "data")
    assert facts["since"] == backups[0].finished.strftime("%Y-%m-%dT%H:%M:%SZ")
    ((_, end),) = facts["gaps"]
    assert end == backups[1].finished.strftime("%Y-%m-%dT%H:%M:%SZ")


def test_many_gaps_are_joined_instead_of_left_out(tmp_path: Path) -> None:
    starts = range(20, 140, 20)
    archive = contents([full_backup(start) for start in starts], [start + n for start in starts for n in range(5)])
    archive_status.record_backups(tmp_path / "data", Check(archive))
    gaps = archive_status.read(tmp_path / "data")["gaps"]
    assert len(gaps) == archive_status.GAPS
    for start in starts[:-1]:
        assert any(first < f"{time_of(start + 10):%Y-%m-%dT%H:%M:%SZ}" < last for first, last in gaps)


@pytest.mark.parametrize(
    ("archived", "waiting", "is_gap"),
    [([8, 9], [], False), ([], [8, 9], False), ([9], [8], False), ([9], [], True), ([], [9], True)],
)
def test_wal_that_is_neither_archived_nor_waiting_is_a_gap(
    archived: list[int], waiting: list[int], is_gap: bool
) -> None:
    """Timeline 2 starts within segment 8, and the primary writes segment 10. Timeline 1 went on without it."""
    archive = contents([full_backup(5)], range(5, 12), {2: archived})
    wal = UnarchivedWal(Timeline.parse(2, "1\t0/8000100"), Segment(2, 10), tuple(Segment(2, n) for n in waiting))
    assert has_gap(archive, wal) is is_gap


@pytest.mark.parametrize(
    ("field", "affected", "is_broken", "is_replaced"),
    [
        ("flaws", [0], False, False),
        ("flaws", [1], False, True),
        ("flaws", [0, 1], True, True),
        ("doubts", [0], False, False),
        ("doubts", [1], True, True),
        ("earlier_key", [0, 1], False, True),
    ],
)
def test_an_unsound_newest_backup_is_replaced(
    field: str, affected: list[int], is_broken: bool, is_replaced: bool
) -> None:
    archive = contents([full_backup(2), full_backup(5)], range(10))
    surveyed = replace(archive, **{field: {archive.backups[number].name: "damaged" for number in affected}})
    for wal in (UnarchivedWal(Timeline(1), Segment(1, 10), ()), None):
        found = Soundness(surveyed, time_of(10), wal)
        assert (bool(found.broken), bool(found.why_full_backup)) == (is_broken, is_replaced)


def test_a_gap_is_named_by_its_first_file() -> None:
    wal = UnarchivedWal(Timeline(1), Segment(1, 10), ())
    for lost in (2, 5, 9):
        archive = contents([full_backup(2)], set(range(10)) - {lost})
        assert Soundness(archive, time_of(10), wal).broken == f"the archive lacks the WAL file {Segment(1, lost)}"


def test_a_damaged_backup_is_not_offered_but_still_tried() -> None:
    older, newer = full_backup(2), full_backup(5)
    archive = replace(contents([older, newer], range(10)), doubts={older.name: "a changed byte"})
    archive = replace(archive, damaged=frozenset(archive.doubts))
    assert [window.backup for window in all_windows(archive)] == [newer.name]
    assert choose(archive, Target(time=time_of(3))).chain == (older,)


def test_a_backup_that_ends_in_a_tail_is_the_last_choice() -> None:
    """A standby reads no tails, and would not become consistent."""
    older, newer = full_backup(2), full_backup(5)
    tails = {str(Segment(1, 5)): Tail(8192, newer.finished)}
    assert choose(replace(contents([older, newer], range(5)), tails=tails), Target()).chain == (older,)
    assert choose(replace(contents([newer], range(5)), tails=tails), Target()).chain == (newer,)
    too_early = {str(Segment(1, 5)): Tail(8192, newer.started)}
    assert not all_windows(replace(contents([newer], range(5)), tails=too_early))


def test_a_backup_that_another_one_would_not_improve_is_not_repeated(tmp_path: Path) -> None:
    corrupt = replace(full_backup(2), corrupt_pages=("block 0 of base/5/1",))
    archive, data = contents([corrupt], range(10)), tmp_path / "data"
    assert not Soundness(replace(archive, doubts={corrupt.name: "corrupt"}), time_of(10)).why_full_backup
    unreadable = Soundness(replace(archive, flaws={corrupt.name: "403 AccessDenied"}), time_of(10))
    assert not soundness.is_futile(data, unreadable)
    soundness.note_backup(data, unreadable)
    assert soundness.is_futile(data, unreadable)


def test_a_check_that_finds_the_same_changes_no_tag(tmp_path: Path) -> None:
    data = tmp_path / "data"
    assert archive_status.tag(data) == {"unconfirmed": True, "overdue": True}
    archive_status.record_backups(data, Check(contents([full_backup(2)], range(5)), began=time_of(5)))
    before = archive_status.tag(data)
    archive_status.record_backups(data, Check(contents([full_backup(2)], range(9)), began=time_of(9)))
    assert (archive_status.tag(data), before["overdue"]) == (before, False)


def test_the_tag_has_the_end_of_the_key(tmp_path_factory: pytest.TempPathFactory) -> None:
    with keyring(tmp_path_factory.mktemp("key"), created="20240101T000000", lifetime="2y") as home:
        pgp = secret_key(home)
    sodium = {"WALG_LIBSODIUM_KEY": "a password that is long enough, and more"}
    data = tmp_path_factory.mktemp("volume") / "data"
    for variables, end in ((pgp, "2025-12-31T00:00:00Z"), (sodium, "never"), ({}, None)):
        archive_status.record_backups(data, Check(SINCE), key_expires=key_expiry(codec_of(variables)))
        archive_status.record_check(data, Check(SINCE))
        assert archive_status.read(data).get("key_expires") == end


def test_a_key_is_named_a_month_before_it_expires() -> None:
    now = datetime(2027, 1, 5, tzinfo=UTC)
    assert key_warning(None, now) == key_warning(now + timedelta(days=31), now) == ""
    assert key_warning(now + timedelta(days=29), now).startswith("WALG_PGP_KEY expires on 2027-02-03; pgherd keeps")
    assert key_warning(now - timedelta(days=1), now).startswith("WALG_PGP_KEY has expired on 2027-01-04")
