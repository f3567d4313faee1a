"""Diverged data: copies of the data directory with commits that the leader lacks.

Each has a report (:mod:`pgjobs.diverged`), which is written first. The copy gets its name only when it is complete.

Invariant: a copy is never replaced, and only the user deletes it. It never serves again, so no rollback finds it. It
has no links, so it needs no other volume. :mod:`pgherd_instance.jobs.read_diverged` reads it.

Patroni imports this module, so it imports little.
"""

from __future__ import annotations

import json
import logging
import os
import shutil
from collections.abc import Callable, Container, Iterator
from pathlib import Path

from pgarchive.names import Segment, is_segment
from pgarchive.system.durability import sync, sync_tree
from pgarchive.wal_records import LONG_HEADER, is_written
from pgherd_instance.generations.deletion import Cause, delete_generation
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.system import disk_space, whole_files
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.diverged import Diverged, parse

logger = logging.getLogger(__name__)

SYNC_THREADS = 4
_LEFT_OUT = frozenset({
    "postmaster.pid", "postmaster.opts", "standby.signal", "recovery.signal", "postgresql.auto.conf", "pgsql_tmp",
})  # fmt: skip
_EMPTIED = ("pg_replslot", "archive_status")


def reports(layout: VolumeLayout) -> list[Diverged]:
    """Return the reports of all copies, including those that are still to be made. Raises OSError."""
    found = []
    for file in sorted(layout.diverged.glob("*.json")):
        try:
            report = parse(json.loads(file.read_bytes()))
        except FileNotFoundError:
            continue
        except ValueError:
            report = None
        found.append(report or Diverged(file.stem, "", "commits whose report is damaged"))
    return found


def is_settled(layout: VolumeLayout, name: str) -> bool:
    """True if the commits with this name have a copy, or the user has given them up."""
    return (layout.diverged / name).is_dir() or _given_up(layout, name).exists()


def set_aside(layout: VolumeLayout, report: Diverged, redo: str, go_on: Callable[[], bool]) -> int:
    """Copy the data of a stopped server. Return 0, or the MiB that the volume lacks for that.

    ``redo`` is the WAL file of its last checkpoint. Raises OSError, and InterruptedError once ``go_on`` is false.
    """
    scratch, ignore = layout.diverged / "unfinished_copy", _ignoring(redo)
    delete_scratch(scratch)
    volume, size = disk_space.measure(layout.root), sum(_sizes(layout.data, ignore))
    missing = 0 if volume.has_space_for(size) else size + 2 * volume.reserve - volume.free
    # Each change of the report wakes the operator, and the free space changes with each line of the log.
    lacks = -int(-missing // (16 * disk_space.MEBIBYTE)) * 16
    _record(layout, report._replace(lacks=lacks))
    if lacks:
        whole_files.write(layout.space_awaited, str((volume.size - volume.free + size) // disk_space.MEBIBYTE))
        return lacks

    def copy(source: str, target: str) -> None:
        if not go_on():
            raise _Cancelled
        if os.path.isfile(source):  # as in a base backup, sockets and pipes are left out
            shutil.copy2(source, target)

    layout.space_awaited.unlink(missing_ok=True)
    logger.warning("copying the data to %s, because it has %s", layout.diverged / report.name, report.commits)
    try:
        shutil.copytree(layout.data, scratch, ignore=ignore, copy_function=copy, ignore_dangling_symlinks=True)
        sync_tree(scratch, SYNC_THREADS)
        if not _given_up(layout, report.name).exists():
            scratch.rename(layout.diverged / report.name)
            sync(layout.diverged)
    except _Cancelled:
        raise InterruptedError("the copy was cancelled") from None
    finally:
        delete_scratch(scratch)
    return 0


def withdraw(layout: VolumeLayout, *, but: str = "") -> None:
    """Delete the reports without a copy, because their commits serve again or are part of a later report."""
    for report in reports(layout):
        if report.name != but and not (layout.diverged / report.name).is_dir():
            _report_file(layout, report.name).unlink(missing_ok=True)
            delete_scratch(layout.diverged / "unfinished_copy")


def give_up(layout: VolumeLayout, names: Container[str]) -> None:
    """Delete these copies. If the rewind is still to come, it then goes ahead without one."""
    for name in (report.name for report in reports(layout) if report.name in names):
        _given_up(layout, name).touch()
        postmaster.stop(layout.diverged / name)
        delete_generation(layout.diverged / name, Cause.CONFIRMED)
        _report_file(layout, name).unlink(missing_ok=True)
        sync(layout.diverged)


class _Cancelled(Exception):
    """``copytree`` would collect an OSError, and go on."""


def _record(layout: VolumeLayout, report: Diverged) -> None:
    withdraw(layout, but=report.name)
    known = next((one for one in reports(layout) if one.name == report.name), None)
    report = report._replace(since=known.since or report.since) if known else report
    if report != known:
        whole_files.write_durably(_report_file(layout, report.name), json.dumps(report._asdict()))
        sync(layout.root)


def _ignoring(redo: str) -> Callable[[str, list[str]], list[str]]:
    """Return the filter for the copy. Of the WAL, it needs only the segments from the file ``redo`` on."""

    def ignore(directory: str, names: list[str]) -> list[str]:
        if Path(directory).name in _EMPTIED:
            return names
        if Path(directory).name == "pg_wal":
            return [name for name in names if is_segment(name) and not _is_needed(Path(directory, name), redo)]
        return [name for name in names if name in _LEFT_OUT]

    return ignore


def _is_needed(segment: Path, redo: str) -> bool:
    """False before the last checkpoint, and for a file that was recycled for later use."""
    with segment.open("rb") as stream:
        header = stream.read(LONG_HEADER.size)
    return segment.name[8:] >= redo[8:] and is_written(
        header, Segment.parse(segment.name, segment.stat().st_size).start
    )


def _sizes(data: Path, ignore: Callable[[str, list[str]], list[str]]) -> Iterator[int]:
    for directory, _, names in os.walk(data, followlinks=True):
        files = (Path(directory, name) for name in {*names} - {*ignore(directory, names)})
        yield from (file.stat().st_size for file in files if file.exists())


def _report_file(layout: VolumeLayout, name: str) -> Path:
    return layout.diverged / f"{name}.json"


def _given_up(layout: VolumeLayout, name: str) -> Path:
    return layout.diverged / f"{name}.given-up"
