"""For any chains and any policy, the retained backups can be restored and cover the retention window."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from hypothesis import given, settings
from hypothesis import strategies as st

from pgarchive.archive import Archive
from pgarchive.choose import Choice, Target, choose
from pgarchive.codec.codec import codec_of
from pgarchive.contents import Contents, Tail
from pgarchive.expiry.removal import remove
from pgarchive.expiry.retention import Deletion, Policy, expire, garbage, keep, remaining, restorable
from pgarchive.names import SEGMENT_SIZE, Segment
from pgarchive.sentinel import Backup
from pgarchive.store import Store
from tests.pgarchive.timelines import contents, full_backup, increment_on, time_of, with_history

SPACING = 4
"""Hours between two backups."""


@st.composite
def archives(draw: st.DrawFn) -> Contents:
    """Generate chains of any length, with permanent backups and with some WAL files or backups missing."""
    backups: list[Backup] = []
    for number in range(draw(st.integers(1, 12))):
        position, permanent = (number + 1) * SPACING, draw(st.integers(0, 5)) == 0
        if backups and draw(st.booleans()):
            backups.append(increment_on(backups[-1], position, permanent=permanent))
        else:
            backups.append(full_backup(position, permanent=permanent))
    lost = draw(st.sets(st.integers(0, (len(backups) + 2) * SPACING), max_size=2))
    numbers = [number for number in range((len(backups) + 2) * SPACING) if number not in lost]
    gone = draw(st.sets(st.integers(0, len(backups) - 1), max_size=1))
    return contents([backup for number, backup in enumerate(backups) if number not in gone], numbers)


def after(archive: Contents, deletion: Deletion) -> Contents:
    left = Contents(
        tuple(backup for backup in archive.backups if backup.name not in deletion.backups),
        {segment: time for segment, time in archive.segments.items() if segment not in deletion.segments},
    )
    return with_history(left)


def reachable(archive: Contents, number: int) -> bool:
    return isinstance(choose(archive, Target(time=time_of(number))), Choice)


@settings(deadline=None)
@given(archives(), st.integers(1, 4), st.integers(0, 50))
def test_the_window_and_the_number_are_kept(archive: Contents, count: int, hours: int) -> None:
    newest = max(segment.number for segment in archive.segments)
    policy = Policy(count, timedelta(hours=hours))
    left = after(archive, expire(archive, policy, time_of(newest)))
    for number in range(newest - hours, newest + 1):
        assert reachable(archive, number) <= reachable(left, number)
    assert len(restorable(left)) >= min(count, len(restorable(archive)))


@settings(deadline=None)
@given(archives(), st.data())
def test_retained_backups_can_be_restored_as_before(archive: Contents, data: st.DataObject) -> None:
    desired = data.draw(st.sets(st.sampled_from(archive.backups), min_size=1)) if archive.backups else set()
    left = after(archive, keep(archive, desired))
    for backup in (*desired, *(backup for backup in archive.backups if backup.permanent)):
        target = Target(lsn=backup.finish_lsn)
        if isinstance(before := choose(archive, target), Choice) and before.chain[-1] == backup:
            assert choose(left, target) == before


@settings(deadline=None)
@given(archives())
def test_an_interrupted_deletion_leaves_complete_chains(archive: Contents) -> None:
    deletion = keep(archive, archive.backups[-1:])
    for done in range(len(deletion.backups)):
        left = after(archive, Deletion(deletion.backups[:done]))
        for backup in left.backups:
            assert (left.chain(backup) is None) == (archive.chain(backup) is None)


FULL = [full_backup(24 * day) for day in range(1, 11)]
DAILY = contents(FULL, range(24 * 11 + 1))
NOW = time_of(24 * 11)


def test_five_backups_and_five_days_are_kept() -> None:
    deletion = expire(DAILY, Policy.of_number_to_retain(5), NOW)
    # The newest that is five whole days old is that of the sixth day.
    assert deletion.backups == tuple(backup.name for backup in reversed(FULL[:5]))
    assert deletion.segments == tuple(Segment(1, number) for number in range(24 * 6))


def test_a_clock_that_is_ahead_makes_no_backup_older() -> None:
    policy = Policy(2, timedelta(days=5))
    assert expire(DAILY, policy, NOW + timedelta(days=365)) == expire(DAILY, policy, NOW)


def test_unrestorable_backups_do_not_displace_restorable_ones() -> None:
    """A disk went bad on the fifth day, and the alerts were ignored."""
    unsound = replace(DAILY, doubts={backup.name: "corrupt" for backup in FULL[5:]})
    assert expire(unsound, Policy(2, timedelta(days=2)), NOW).backups == tuple(
        backup.name for backup in reversed(FULL[:3])
    )


def test_the_last_proved_backup_stays_while_proofs_fail() -> None:
    """The backups that were not tested may have the same damage."""
    policy, failing = Policy(2, timedelta(days=2)), replace(DAILY, doubts={FULL[-2].name: "corrupt"})
    assert expire(failing, policy, NOW, proved=[FULL[1].name]).backups == (FULL[0].name,)
    assert FULL[1].name in expire(failing, policy, NOW, proved=[FULL[1].name, FULL[-1].name]).backups
    assert FULL[1].name in expire(DAILY, policy, NOW, proved=[FULL[1].name]).backups


def test_nothing_is_deleted_before_the_window_is_full() -> None:
    archive = contents(FULL[:5], range(24 * 6))
    assert expire(archive, Policy.of_number_to_retain(5), time_of(24 * 6 - 1)) == Deletion()


def test_an_old_permanent_backup_keeps_its_own_wal_only() -> None:
    pinned = full_backup(24, permanent=True)
    archive = contents([pinned, *FULL[1:]], range(24 * 11 + 1))
    deletion = expire(archive, Policy.of_number_to_retain(5), NOW)
    assert pinned.name not in deletion.backups
    assert deletion.segments == tuple(Segment(1, number) for number in range(24 * 6) if number != 24)


def test_wal_of_an_older_timeline_is_deleted_when_no_backup_needs_it() -> None:
    later = [full_backup(24 * day, timeline=2) for day in range(6, 11)]
    archive = contents(
        [*FULL[:5], *later], range(24 * 8), {2: range(24 * 5 + 12, 24 * 11 + 1)}, t2=f"1\t0/{(24 * 5 + 12) << 24:X}\tx"
    )
    deletion = expire(archive, Policy.of_number_to_retain(5), NOW)
    assert {segment for segment in archive.segments if segment.timeline == 1} <= set(deletion.segments)
    assert Segment(2, 24 * 6) not in deletion.segments


def test_an_unfinished_backup_is_deleted_after_a_day() -> None:
    directories = {"old": time_of(0), "young": time_of(20), "complete": time_of(0), "just made": time_of(30)}
    assert garbage(directories, {"complete", "just made"}) == ["old"]
    assert garbage({}, ()) == []


def test_a_segment_that_arrives_during_the_deletion_stays(store: Store) -> None:
    """Backup 3 is kept, and the list of the archive does not have its WAL yet."""
    seen = contents([full_backup(1), full_backup(3)], [1, 2])
    names = [*(str(Segment(1, number)) for number in (1, 2, 3)), f"{Segment(1, 2)}.00000028.backup"]
    for name in names:
        store.write(f"wal_005/{name}.lz4", [b"."])
    archive = Archive(store, codec_of({}))
    remove(archive, seen, keep(seen, seen.backups[-1:]))
    assert list(archive.wal.names()) == [str(Segment(1, 3))]


def test_frozen_backups_still_expire() -> None:
    sound = contents([full_backup(number) for number in (12, 16, 20, 24)], range(10, 30))
    old = [backup.name for backup in sound.backups[:-1]]
    frozen = replace(sound, flaws=dict.fromkeys(old, "403 InvalidObjectState"), frozen=frozenset(old))
    assert set(expire(frozen, Policy(2, timedelta()), time_of(30)).backups) == set(old[:2])


def test_a_backup_that_lies_in_a_tail_keeps_the_segment_before_it() -> None:
    """A standby cluster takes such a backup while its source is quiet, here on a timeline that has just begun."""
    newest = full_backup(5, timeline=2)
    archive = contents([full_backup(2), newest], range(5), t2="1\t0/5000010")
    archive = replace(archive, tails={str(Segment(2, 5)): Tail(SEGMENT_SIZE // 2, newest.finished)})
    left = remaining(archive, keep(archive, [newest]))
    assert (list(left.segments), restorable(left)) == ([Segment(1, 4)], [newest])
