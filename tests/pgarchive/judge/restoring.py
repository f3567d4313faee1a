"""Restores a recorded archive to a random time, and judges a refusal."""

from __future__ import annotations

import random
import re
from datetime import datetime, timedelta

from pgarchive import recovery, target_search
from pgarchive.archive import open_archive, read_contents
from pgarchive.archiver.recovery import fetching
from pgarchive.choose import Choice, Impossible, Target
from pgarchive.errors import Damaged
from pgarchive.history import TICK
from pgarchive.restore import fallback, restore
from tests.pgarchive.databases import Database
from tests.pgarchive.judge.harm import Harm
from tests.pgarchive.judge.recording import STATE, Recording
from tests.pgarchive.judge.verdict import Judge

SINGLE_USER = ("--single", "--fsync=off", "--shared_buffers=2MB", "--hot_standby=off")


def restored(variables: dict[str, str], target: Target, copy: Database) -> tuple[Choice, str] | str:
    """Return the choice and the state of the recovered data, or the refusal."""
    archive = open_archive(variables)
    contents = read_contents(archive)
    answer = target_search.find(archive, contents, target)
    if isinstance(answer, Impossible):
        return answer.reason
    try:
        options = restore.Options(threads=1, sync=False)
        choice, limit = fallback.restore(archive, contents, target, answer, copy.data, options)
        with fetching(variables, copy.data) as command:
            recovery.write(copy.data, recovery.settings(choice, limit, command))
            server = copy.program("postgres", *SINGLE_USER, "-D", copy.data, "postgres", stdin=STATE)
            state = re.search(r'state = "(.*?)"', server.stdout)
            assert state, server.stderr
    except Damaged as error:
        return str(error)
    return choice, state[1]


def random_time(recording: Recording, bounds: list[datetime], chance: random.Random) -> datetime | None:
    """Return a time between two commits, at a commit, at a bound of the offered range, or None for the end."""
    times = [commit.time for commit in recording.commits]
    times.append(times[-1] + timedelta(seconds=1))
    at = chance.randrange(1, len(times))
    between = times[at - 1] + chance.random() * (times[at] - times[at - 1])
    bound = chance.choice(bounds or [between])
    return chance.choice([between, between, between, times[at], times[at] - TICK, bound, bound, None])


def names_a_cause(refusal: str, recording: Recording, harm: Harm, time: datetime | None) -> bool:
    if any(name in refusal for harmed in harm.objects for name in re.findall(r"[0-9A-F]{24}|\w+\.history", harmed)):
        return True
    listed = [one for one in recording.backups if not any(f"{one.name}_backup_stop" in name for name in harm.deleted)]
    if not any(time is None or backup.finished <= time for backup in listed):
        return "no backup" in refusal
    # If all later objects are gone, nothing tells their names.
    is_beyond = time is not None and time > Judge(recording, harm.deleted).newest_stored().time
    return is_beyond and "lacks the WAL file" in refusal
