"""Restores a backup and its WAL into a directory. An attempt with the same target continues where the last one stopped.

The restore keeps its finished parts, and PostgreSQL continues an interrupted recovery from its last restartpoint.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from pathlib import Path

from pgarchive import recovery, restore
from pgarchive.archiver.recovery import fetching
from pgarchive.catalog import Found
from pgarchive.choose import Target
from pgarchive.names import Timeline, parse_lsn
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.data_directory import control
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import reporting_progress
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import REPLAYING


def restore_files(layout: InstanceLayout, data: Path, target: Target, found: Found, options: restore.Options) -> None:
    """Replace whatever else ``data`` contains. The errors are those of :func:`pgarchive.restore.restore`."""
    last, note = found.choice.chain[-1], data / REPLAYING
    goal = f"{last.name} of {last.system_identifier}, up to {'' if target.inclusive else 'before '}{target}"
    is_replaying = note.exists() and (data / "recovery.signal").exists() and not (data / restore.MARK).exists()
    postmaster.stop(data)
    if is_replaying and note.read_text() == goal and _is_on(found.choice.timeline, control(layout, data)):
        return
    if data.exists():
        # The restore continues what an earlier attempt has left, or empties it and its tablespaces.
        (data / restore.MARK).touch()
    restore.restore(found.directory.archive, found.choice.chain, data, options)
    whole_files.write(note, goal)


def _is_on(timeline: Timeline, state: Mapping[str, str]) -> bool:
    """True if all replayed WAL belongs to the timeline's history. The source may have changed its timeline since."""
    if not state:
        return False
    reached = int(state["Min recovery ending loc's timeline"])
    return not reached or timeline.includes(reached, parse_lsn(state["Minimum recovery ending location"]))


@contextlib.contextmanager
def replaying(found: Found, data: Path) -> Iterator[Mapping[str, str]]:
    """Yield the parameters with which a server on ``data`` replays up to the target, and report its progress."""
    with fetching(found.directory.variables, data) as command, reporting_progress(data, found.choice):
        yield {**recovery.settings(found.choice, found.limit, command), "recovery_end_command": f"rm -f {REPLAYING}"}
