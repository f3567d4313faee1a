"""Restores a backup and its WAL into a directory. An attempt with the same target continues where the last one stopped.

The restore keeps its finished parts, and PostgreSQL continues an interrupted recovery from its last restartpoint.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from pgarchive import holds, recovery, writers
from pgarchive.archiver.recovery import fetching
from pgarchive.catalog import Found
from pgarchive.choose import Choice, Target
from pgarchive.names import Segment, Timeline
from pgarchive.restore import fallback, restore
from pgarchive.succession.latest import Continued
from pgherd_instance.postgres import older_server, postmaster, replay_check
from pgherd_instance.postgres.data_directory import control
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import reporting_progress
from pgherd_instance.postgres.replay_check import ReplayCheck
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import REPLAYING
from pgjobs.values import parse_lsn


def check_server(programs: Path, found: Found) -> str:
    """Like :func:`older_server.check_writer`, for the data at the target. Also raises Unavailable."""
    writer = writers.newest(found.directory.archive.store, found.choice.chain[-1], found.limit.time)
    return older_server.check_writer(programs, writer)


def holding(found: Found) -> contextlib.AbstractContextManager[holds.Hold]:
    """Keep the retention from deleting the backups and their WAL during the block."""
    return holds.holding(found.directory.archive.store, found.directory.contents, found.choice.chain)


def restore_files(
    layout: InstanceLayout, data: Path, target: Target, found: Found, options: restore.Options, *, hold: holds.Hold
) -> Found:
    """Replace whatever else ``data`` contains. Return ``found``, or the older backup that replaced a damaged one.

    The errors are those of :func:`pgarchive.restore.fallback.restore`, and ShortReplay.
    """
    # The end of a successor's archive may be a time in that of its source. An older backup must stop there too.
    target = replace(target, time=target.time or found.limit.time)
    note, goal = data / REPLAYING, _goal(found.choice, target)
    is_replaying = note.exists() and (data / "recovery.signal").exists() and not (data / restore.MARK).exists()
    postmaster.stop(data)
    replay_check.refuse_repetition(found, data)
    if is_replaying and note.read_text() == goal and _is_on(found.choice.timeline, control(layout, data)):
        recovery.write_substitutes(data, found.choice)
        return found
    if data.exists():
        # The restore continues what an earlier attempt has left, or empties it and its tablespaces.
        (data / restore.MARK).touch()
    archive, contents = found.directory.archive, found.directory.contents
    options = replace(options, before_fallback=hold.cover)
    choice, limit = fallback.restore(archive, contents, target, (found.choice, found.limit), data, options)
    whole_files.write(note, _goal(choice, target))
    return replace(found, choice=choice, limit=limit)


def _goal(choice: Choice, target: Target) -> str:
    last = choice.chain[-1]
    return f"{last.name} of {last.system_identifier}, up to {'' if target.inclusive else 'before '}{target}"


def _is_on(timeline: Timeline, state: Mapping[str, str]) -> bool:
    """True if all replayed WAL belongs to the timeline's history. The source may have changed its timeline since."""
    if not state:
        return False
    reached = int(state["Min recovery ending loc's timeline"])
    return not reached or timeline.includes(reached, parse_lsn(state["Minimum recovery ending location"]))


def _last_segment(found: Found) -> int | None:
    """Return the number of the last complete segment that the plan needs."""
    contents, choice = found.directory.contents, found.choice
    if choice.last_needed:
        return Segment.parse(choice.last_needed, contents.segment_size).number
    run = contents.run_of(choice.chain[-1], contents.runs(choice.timeline))
    return run.last.number if run else None


@contextlib.contextmanager
def replaying(found: Found, data: Path) -> Iterator[tuple[Mapping[str, str], ReplayCheck]]:
    """Yield the parameters and the check for a server on ``data``, and report its progress. Raises ShortReplay."""
    archive = found.directory.archive
    joined = archive.wal if isinstance(archive.store, Continued) else None
    check, own = ReplayCheck(found, data), {**replay_check.SETTINGS, "recovery_end_command": f"rm -f {REPLAYING}"}
    with (
        check.explaining(),
        fetching(found.directory.variables, data, joined, _last_segment(found)) as command,
        reporting_progress(data, found.choice),
    ):
        yield {**recovery.settings(found.choice, found.limit, command), **own}, check
