"""A restore from a harmed archive gives exactly the rows of its time, or a refusal that names the cause.

If sound objects suffice, it succeeds. So does a restore to an offered time, unless an object's content was changed.
CI runs a sample, and ``pytest --exhaustive`` 500 cases. A seed fixes all choices, but not the server's timing.
"""

from __future__ import annotations

import contextlib
import os
import random
import re
import shutil
from datetime import UTC, datetime
from functools import cache

import pytest

from pgarchive import proof, target_search
from pgarchive.archive import open_archive, read_contents
from pgarchive.choose import Target, all_windows, why_full_backup
from pgarchive.history import TICK
from pgarchive.survey import survey
from tests.pgarchive.databases import place
from tests.pgarchive.judge.harm import harmed_copy
from tests.pgarchive.judge.recording import KEYS, MAJOR, recorded, variables_of
from tests.pgarchive.judge.restoring import names_a_cause, random_time, restored
from tests.pgarchive.judge.verdict import Judge
from tests.support.suite.tiers import is_exhaustive

pytestmark = [
    pytest.mark.system,
    pytest.mark.cluster,
    pytest.mark.xdist_group("archive-judge"),
    pytest.mark.usefixtures("current_17"),
]

CASES = 500 if is_exhaustive() else 12
CASES_PER_ARCHIVE = 100


@pytest.fixture(scope="module")
def recordings():
    with contextlib.ExitStack() as kept:
        yield cache(lambda seed: kept.enter_context(recorded(seed)))


@pytest.fixture
def copy():
    with place(MAJOR) as database:
        yield database


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(CASES))
def test_a_restore_is_exact_or_refused_for_a_cause(recordings, copy, seed, record_property):
    recording, chance = recordings(seed // CASES_PER_ARCHIVE), random.Random(seed)
    harm = harmed_copy(recording, copy.folder / "bucket", chance)
    judge, archive = Judge(recording, harm.objects), open_archive(harm.variables)
    offered = all_windows(survey(archive, read_contents(archive)))
    time = random_time(recording, [bound for window in offered for bound in (window.start, window.end)], chance)

    result = restored(harm.variables, Target(time=time), copy)

    case = f"{result}\nat {time}, with {harm}"
    record_property("result", "refused" if isinstance(result, str) else "restored")
    if isinstance(result, str):
        assert not (judge.suffices(time) if time else judge.suffices_for_the_end()), case
        assert names_a_cause(result, recording, harm, time), case
        if time and any(window.start <= time <= window.end for window in offered):
            assert any(name in result for name in harm.changed), case
        return
    choice, state = result
    record_property("avoided", len(choice.avoided))
    reported = judge.last_commits(choice.last_commit or choice.chain[-1].started)[-1]
    assert state == reported.state, case
    assert reported in judge.last_commits(time) if time else reported.time >= judge.newest_stored().time, case


@pytest.fixture
def intact(recordings, copy):
    """A recording, and the variables of a copy of its archive with all keys."""
    recording = recordings(0)
    root = shutil.copytree(recording.root, copy.folder / "bucket", copy_function=os.link)
    return recording, variables_of(root, list(recording.keys.values())[-1], KEYS)


def test_a_database_is_whole_until_its_drop_commits(intact, copy):
    recording, variables = intact
    drop = next(commit for commit in recording.commits if "template1" not in commit.state)
    _, state = restored(variables, Target(time=drop.time - TICK), copy)
    assert state.endswith("template1-1")


def test_a_changed_byte_leads_to_an_older_backup_unless_this_one_is_named(intact, copy):
    recording, variables = intact
    archive, newest = open_archive(variables), recording.backups[-1].name
    part = next(name for name in recording.keys if f"{newest}/tar_partitions/part_001" in name)
    content = archive.read(part)
    archive.store.write(part, [content[:-1], bytes([content[-1] ^ 1])])
    assert part in restored(variables, Target(backup=newest), copy)
    choice, state = restored(variables, Target(), copy)
    assert (choice.chain[-1], state) == (recording.backups[-2], recording.commits[-1].state)
    assert f"passed over a backup: {part}" in choice.report


def test_a_backup_whose_proof_failed_is_the_last_resort(intact):
    recording, variables = intact
    archive, (*_, older, newest) = open_archive(variables), recording.backups
    failed, contents = proof.Proof(datetime.now(UTC), 1, "a table cannot be read"), read_contents(archive)

    def report(target: Target) -> str:
        return target_search.find(archive, contents, target)[0].report

    proof.write(archive, newest.name, failed)
    assert re.match(f"backup {older.name},.*passed over.*{failed.problem}", report(Target()))
    assert re.match(f"backup {newest.name},.*may be corrupt", report(Target(backup=newest.name)))
    for backup in recording.backups:
        proof.write(archive, backup.name, failed)
    assert re.match(f"backup {newest.name},.*may be corrupt", report(Target()))


def test_a_new_key_calls_for_a_full_backup(intact):
    recording, _ = intact
    for earlier, reason in ((KEYS, "has an earlier encryption key"), ((), "PGARCHIVE_EARLIER_KEY")):
        archive = open_archive(variables_of(recording.root, "a new key, which is long enough", earlier))
        contents = survey(archive, read_contents(archive))
        assert reason in why_full_backup(contents)
        assert bool(all_windows(contents)) == bool(earlier)


@pytest.mark.parametrize("is_to_end", [False, True], ids=["before the failover", "to the end"])
def test_wal_of_the_old_primary_replaces_that_of_its_successor(intact, copy, is_to_end):
    """The promoted server has archived only its history file."""
    recording, variables = intact
    lost = next(commit for commit in recording.commits if commit.is_lost)
    *_, earlier, last = recording.commits[: recording.commits.index(lost)]
    later = [name for name in recording.keys if int(re.search("[0-9A-F]{8}", name)[0], 16) > lost.timeline]
    open_archive(variables).store.delete(name for name in later if f"{lost.timeline + 1:08X}.history" not in name)
    choice, state = restored(variables, Target(time=None if is_to_end else last.time - TICK), copy)
    expected = lost if is_to_end else earlier
    assert (choice.last_commit, state) == (expected.time, expected.state)


def test_the_range_ends_with_the_last_commit_wherever_the_archive_ends(intact):
    """A later segment may have only a checkpoint, whose time is earlier."""
    recording, variables = intact
    archive, kept = open_archive(variables), rf"wal_005/00000001|.*{recording.backups[0].name}"
    deleted = {name for name in recording.keys if not re.match(kept, name)}
    for name in sorted((name for name in recording.keys.keys() - deleted if "wal_005" in name), reverse=True):
        archive.store.delete(deleted := deleted | {name})
        last = Judge(recording, deleted).newest_stored()
        if last.time > recording.backups[0].finished:
            assert all_windows(survey(archive, read_contents(archive)))[-1].end >= last.time
