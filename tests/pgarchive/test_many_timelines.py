"""A listing reads only the history files that a recovery can need."""

from __future__ import annotations

from dataclasses import replace

from pgarchive import sentinel
from pgarchive.archive import open_archive, read_contents
from pgarchive.names import BackupName, Segment, Timeline, history_file
from tests.pgarchive.timelines import full_backup


def test_the_timelines_before_the_oldest_backup_come_from_a_later_file(tmp_path):
    archive, name = open_archive({"WALG_FILE_PREFIX": str(tmp_path)}), BackupName(str(Segment(28, 20)))
    archive.store.write(name.sentinel, [sentinel.sentinel(replace(full_backup(20), name=str(name)))])
    texts = {number: "".join(f"{one}\t0/{one}\n" for one in range(1, number)) for number in range(2, 31)}
    for number, text in texts.items():
        archive.store.write(f"wal_005/{history_file(number)}", [text.encode() if number in (28, 30) else b"unreadable"])
    contents = read_contents(archive)
    assert contents.timelines == {
        number: Timeline.parse(number, text) for number, text in texts.items() if number != 29
    }
    assert list(contents.unreadable) == [history_file(29)]
