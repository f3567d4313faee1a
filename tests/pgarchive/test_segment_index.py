"""The compact index of segments behaves like a dictionary, and a long archive is read in little memory."""

from __future__ import annotations

import subprocess
import sys
import tracemalloc
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pgarchive import sentinel
from pgarchive.archive import open_archive, read_contents
from pgarchive.contents import Contents
from pgarchive.expiry import retention
from pgarchive.names import SEGMENT_SIZE, BackupName, Segment, Timeline
from pgarchive.segment_index import SegmentIndex
from tests.pgarchive.timelines import full_backup, time_of

SEGMENTS = st.builds(Segment, st.integers(1, 3), st.integers(0, 12))
ENTRIES = st.lists(st.tuples(SEGMENTS, st.floats(0, 1000).map(time_of)))


@given(ENTRIES, SEGMENTS)
def test_it_is_a_sorted_dictionary(entries, other):
    index, expected = SegmentIndex(entries), dict(entries)
    assert list(index.items()) == sorted(expected.items())
    assert (len(index), index.get(other)) == (len(expected), expected.get(other))


@given(ENTRIES, st.lists(st.integers(0, 12 * SEGMENT_SIZE), min_size=2, max_size=2).map(sorted))
def test_runs_have_exactly_the_segments_that_recovery_reads(entries, switches):
    timeline = Timeline(3, ((1, switches[0]), (2, switches[1])))
    runs = Contents((), dict(entries)).runs(timeline)
    numbers = [number for run in runs for number in range(run.first.number, run.last.number + 1)]
    assert numbers == [number for number in range(13) if timeline.segment(number) in dict(entries)]
    assert all(run.missing.number not in numbers for run in runs)


def store_backup(archive, number, timeline=1):
    backup = full_backup(number, timeline=timeline)
    archive.store.write(BackupName.parse(backup.name).sentinel, [sentinel.sentinel(backup)])
    archive.store.write(f"basebackups_005/{backup.name}/metadata.json", [sentinel.metadata(backup)])


def archive_of(folder, segments):
    (folder / "wal_005").mkdir()
    for number in range(segments):
        (folder / f"wal_005/{Segment(1, number)}.lz4").write_bytes(b"x")
    archive = open_archive({"WALG_FILE_PREFIX": str(folder)})
    for number in range(0, segments, 500):
        store_backup(archive, number)
    return archive


def test_a_listing_continues_an_earlier_one(tmp_path):
    archive = archive_of(tmp_path, 600)
    earlier = read_contents(archive)
    for name in (Segment(1, 600), Segment(2, 601)):
        (tmp_path / f"wal_005/{name}.lz4").touch()
    (tmp_path / "wal_005/00000002.history").write_text("1\t2/59000000\n")
    store_backup(archive, 600)
    assert read_contents(archive, earlier) == read_contents(archive) != earlier
    deletion = retention.keep(earlier, earlier.backups[1:])
    assert retention.remaining(earlier, deletion) == replace(
        earlier,
        backups=earlier.backups[1:],
        segments={one: at for one, at in earlier.segments.items() if one.number >= 500},
    )


def test_a_listing_after_a_rollback_has_the_wal_of_the_lower_timeline(tmp_path):
    archive = archive_of(tmp_path, 0)
    store_backup(archive, 10, timeline=0x10003)
    earlier = read_contents(archive)
    for number in (15, 16, 17):
        (tmp_path / f"wal_005/{Segment(4, number)}.lz4").touch()
    store_backup(archive, 17, timeline=4)
    assert read_contents(archive, earlier) == read_contents(archive)


def test_the_contents_hold_no_object_for_each_segment(tmp_path):
    archive = archive_of(tmp_path, 2000)
    read_contents(archive)
    tracemalloc.start()
    contents = read_contents(archive)
    held, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert held < 50 * len(contents.segments)


@pytest.mark.long
def test_an_archive_of_200_000_files_is_listed_in_80_mib(tmp_path):
    archive_of(tmp_path, 200_000)
    program = "from pgarchive.__main__ import main; main(['window'])\n"
    program += "print(open('/proc/self/status').read().partition('VmHWM:')[2].split()[0])"
    variables = {"WALG_FILE_PREFIX": str(tmp_path)}
    done = subprocess.run([sys.executable, "-c", program], env=variables, capture_output=True, text=True, check=True)
    assert int(done.stdout.split()[-1]) < 80 * 1024
