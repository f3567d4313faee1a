"""Which objects a copy gets, and in which order."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from pgarchive.contents import Contents
from pgarchive.copy.missing import Side, missing_objects, wanted_backups
from pgarchive.names import BackupName, Segment
from pgarchive.sentinel import Backup
from tests.pgarchive.timelines import contents, full_backup, increment_on

OLD, FULL = full_backup(2), full_backup(4)
INCREMENT = increment_on(FULL, 6)
NAMES = {OLD.name: "old", FULL.name: "full", INCREMENT.name: "increment"}
FIRST = contents([OLD, FULL, INCREMENT], range(2, 8))
EMPTY = Side(contents([], []))


def objects(backup: Backup, size: int = 1) -> dict[str, int]:
    return {f"{BackupName.parse(backup.name).directory}/{name}": size for name in ("part", "proof.json")}


def side(backups: Iterable[Backup], numbers: Iterable[int]) -> Side:
    listed = contents(backups, numbers)
    return Side(listed, {backup.name: objects(backup) for backup in listed.backups})


def plan(first: Contents, copy: Side, expired: Collection[str] = (), **more: str) -> str:
    """Return segments as their numbers, and the objects of backups by their short names."""
    wal = {str(one.number): str(one) for one in first.segments if one not in copy.contents.segments} | more
    source = Side(first, {backup.name: objects(backup) for backup in first.backups})
    text = " ".join(missing_objects(source, copy, wanted_backups(first, copy, expired), wal))
    for name in sorted(NAMES, reverse=True):
        text = text.replace(f"basebackups_005/{name}", NAMES[name])
    return text.replace("_backup_stop_sentinel.json", "!")


def test_an_empty_copy_starts_with_the_newest_chain() -> None:
    assert plan(FIRST, EMPTY) == "6 7 4 full/part full! increment/part increment! 5"


def test_histories_come_first_and_tails_follow_the_segments() -> None:
    more = {"history": "00000002.history", "tail": str(Segment(1, 8))}
    assert plan(FIRST, side([FULL, INCREMENT], range(4, 7)), **more) == "history 7 tail"


def test_a_complete_copy_gets_nothing_and_no_older_backup() -> None:
    assert plan(FIRST, side([FULL, INCREMENT], range(4, 8))) == ""


def test_after_an_outage_the_latest_data_becomes_restorable_first() -> None:
    first = contents([OLD, FULL, newest := full_backup(9)], range(2, 11))
    expected = "9 10 new/part new! 4 full/part full! 3 5 6 7 8"
    assert plan(first, side([OLD], [2])).replace(f"basebackups_005/{newest.name}", "new") == expected


def test_a_backup_that_cannot_be_restored_is_not_copied() -> None:
    assert plan(replace(FIRST, flaws={FULL.name: "it lacks a part"}), EMPTY) == "2 3 4 5 6 7 old/part old!"
    assert "increment" not in plan(contents([OLD, FULL, INCREMENT], [2, 3, 4, 5, 7]), EMPTY)


def test_finished_parts_are_not_sent_again_but_the_remains_of_another_backup_are() -> None:
    begun = side([], range(4, 8))
    assert plan(FIRST, replace(begun, backups={FULL.name: objects(FULL)})) == "full! increment/part increment!"
    assert plan(FIRST, replace(begun, backups={FULL.name: objects(FULL, size=2)})).startswith("full/part full!")


def test_objects_that_vanish_from_the_copy_are_copied_again() -> None:
    whole = side([OLD, FULL, INCREMENT], range(2, 8))
    assert plan(FIRST, replace(whole, backups={**whole.backups, FULL.name: {}})) == "full/part"
    assert plan(FIRST, replace(side([FULL, INCREMENT], range(2, 8)), backups=whole.backups)) == "old!"
    assert plan(FIRST, side([OLD, FULL, INCREMENT], [2, 4, 5, 6, 7])) == "3"


def test_the_parts_of_a_listed_backup_are_never_replaced() -> None:
    whole = side([FULL, INCREMENT], range(4, 8))
    assert plan(FIRST, replace(whole, backups={**whole.backups, FULL.name: objects(FULL, size=2)})) == ""


def test_what_the_retention_of_the_copy_has_deleted_does_not_return() -> None:
    half_deleted = side([FULL, INCREMENT], range(4, 8))
    half_deleted = replace(half_deleted, backups={**half_deleted.backups, OLD.name: objects(OLD)})
    assert plan(FIRST, half_deleted, expired=[OLD.name]) == ""


def test_a_permanent_backup_needs_only_its_own_wal() -> None:
    backups = [replace(OLD, permanent=True), FULL, INCREMENT]
    assert plan(contents(backups, range(2, 8)), side(backups, [2, 4, 5, 6, 7])) == ""


def test_wal_without_a_backup_in_the_first_store_is_copied() -> None:
    """The store was emptied, or the cluster continues the backups of its predecessor."""
    assert plan(contents([], [8, 9]), side([FULL], range(4, 8))) == "8 9"
    assert plan(contents([], [8, 9]), EMPTY) == "8 9"
