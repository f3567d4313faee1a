"""A copy that was stopped at any object restores exactly, or refuses for a cause. Each backup that it lists restores.

CI runs a sample, and ``make test-long`` 200 cases.
"""

from __future__ import annotations

import contextlib
import os
import random
import shutil
from pathlib import Path

import pytest

from pgarchive.archive import open_archive, read_contents
from pgarchive.choose import Target
from pgarchive.copy.comparison import catch_up
from tests.pgarchive.databases import place
from tests.pgarchive.judge.harm import Harm
from tests.pgarchive.judge.recording import KEYS, MAJOR, Recording, recorded, variables_of
from tests.pgarchive.judge.restoring import names_a_cause, random_time, restored
from tests.pgarchive.judge.verdict import Judge
from tests.support.suite.tiers import is_exhaustive

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.usefixtures("current_17")]

CASES = 200 if is_exhaustive() else 8


class Stopped(Exception):
    """The copier has died."""


@pytest.fixture(scope="module")
def recording():
    with recorded(0) as made:
        yield made


def objects_in(root: Path) -> set[str]:
    return {str(file.relative_to(root)) for file in root.rglob("*") if file.is_file()}


def copy_until(recording: Recording, root: Path, last: int) -> list[str]:
    """Return the objects that were copied."""
    copied: list[str] = []

    def note(name: str) -> None:
        copied.append(name)
        if len(copied) == last:
            raise Stopped

    first, copy = (open_archive(variables_of(one, KEYS[0], KEYS)) for one in (recording.root, root))
    with contextlib.suppress(Stopped):
        catch_up(first, copy, None, note)
    return copied


def begin_copy(recording: Recording, root: Path, chance: random.Random) -> None:
    """Create a copy that is empty, or has been unreachable since the first backup."""
    root.mkdir()
    names = list(recording.keys)
    after_first = names.index(f"basebackups_005/{recording.backups[1].name}_backup_stop_sentinel.json")
    for name in names[: chance.choice([0, after_first])]:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        os.link(recording.root / name, root / name)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(CASES))
def test_a_stopped_copy_is_exact_or_refuses_and_is_completed_later(recording, seed):
    chance = random.Random(seed)
    with place(MAJOR) as database:
        root, trial = database.folder / "bucket", database.folder / "trial"
        begin_copy(recording, root, chance)
        everything = copy_until(recording, shutil.copytree(root, trial, copy_function=os.link), 0)
        copied = copy_until(recording, root, chance.randint(1, len(everything)))
        variables = variables_of(root, KEYS[0], KEYS)
        harm = Harm(variables, set(), deleted=recording.keys.keys() - objects_in(root))
        judge, time = Judge(recording, harm.objects), random_time(recording, [], chance)

        result = restored(variables, Target(time=time), database)
        if isinstance(result, str):
            assert not (judge.suffices(time) if time else judge.suffices_for_the_end()), result
            assert names_a_cause(result, recording, harm, time), result
        else:
            choice, state = result
            reported = judge.last_commits(choice.last_commit or choice.chain[-1].started)[-1]
            assert state == reported.state
            assert reported in judge.last_commits(time) if time else reported.time >= judge.newest_stored().time

        for backup in read_contents(open_archive(variables)).backups:
            shutil.rmtree(database.data, ignore_errors=True)
            target = Target(immediate=True, backup=backup.name, timeline=backup.timeline)
            result = restored(variables, target, database)
            assert not isinstance(result, str), result

        assert sorted([*copied, *copy_until(recording, root, 0)]) == sorted(everything), "nothing is sent twice"
        assert all((root / name).read_bytes() == (recording.root / name).read_bytes() for name in objects_in(root))
        shutil.rmtree(database.data, ignore_errors=True)
        assert restored(variables, Target(), database)[1] == recording.commits[-1].state
