"""Programs that the supervisor runs next to Patroni.

This module stays in memory for the life of the pod, so it imports little.
"""

from __future__ import annotations

import contextlib
import logging
import os
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from pgherd_instance.sampler.files import is_enabled
from pgherd_instance.system import children, disk_space, lock, supervision
from pgherd_instance.system.signals import bound_to_this
from pgherd_instance.system.volume import GATE_FILE, HISTORY, WRITTEN_BY, VolumeLayout

logger = logging.getLogger(__name__)

ARCHIVER_INTERVAL = 30.0
"""Seconds between two starts of the archiver. PostgreSQL can archive without it, so nothing waits."""
UPGRADE_INTERVAL = 5.0
"""Seconds between two starts of an upgrade program, which exits at once while the server is down."""
SAMPLER_INTERVAL = 15.0
"""Seconds before the sampler's first start, and between two starts. A starting pod needs its CPU for recovery."""
REPEAT_INTERVAL = 15.0
"""Seconds between two attempts to open the gate, to annotate the pod, or to complete what a switch has left."""
CHECKPOINT_LIMIT = 10.0
"""Seconds that a stopping primary waits for its checkpoint. Most of the pod's grace period must remain."""
RESTORE_KEPT = 3600.0
"""Seconds for which an interrupted restore in place can be continued."""
POD = "pgherd_instance"


class Helper:
    """Runs at most one process at a time. ``due`` returns the arguments of ``python -m``, or none if it must not start.

    ``interval`` is the minimum number of seconds between two starts, and ``delay`` that before the first.
    """

    def __init__(self, due: Callable[[], Sequence[str]], interval: float = 0, delay: float = 0) -> None:
        self._due, self._interval = due, interval
        self._earliest = time.monotonic() + delay
        self._process: children.Child | None = None

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def tick(self) -> None:
        """Start the program if it is due. Call this every few seconds."""
        if self.is_running or time.monotonic() < self._earliest:
            return
        # A full disk or a failed fork must not stop the supervisor, and PostgreSQL with it.
        with contextlib.suppress(OSError):
            if arguments := self._due():
                self._earliest = time.monotonic() + self._interval
                self._process = children.start(arguments, bound_to_this())


def of_this_pod(layout: VolumeLayout) -> list[Helper]:
    """Return the helpers that the supervisor's variables ask for."""
    helpers = []
    if archive := os.environ.get(supervision.WAL_ENVIRONMENT):
        if socket := os.environ.get(supervision.ARCHIVER_SOCKET):
            archiver = ["pgarchive", "--environment", archive, "archiver", str(layout.data), socket]
            helpers.append(Helper(lambda: archiver, ARCHIVER_INTERVAL))
        helpers.append(Helper(partial(_base_backup, layout, Path(archive))))
        if copy := os.environ.get(supervision.COPY_ENVIRONMENT):
            helpers.append(Helper(partial(_copy_archive, Path(archive), Path(copy))))
    helpers.append(Helper(UnfinishedRestore(layout), UPGRADE_INTERVAL))
    helpers.append(Helper(partial(_logical_upgrade, layout.directory), UPGRADE_INTERVAL))
    helpers.append(Helper(partial(_finish_switch, layout), REPEAT_INTERVAL))
    helpers.append(Helper(partial(_archive_catch_up, layout), REPEAT_INTERVAL))
    helpers.append(Helper(partial(_while_exists, layout.data / GATE_FILE, "mend-indexes"), REPEAT_INTERVAL))
    if patroni_yml := os.environ.get(supervision.PATRONI_YML):
        unpublished = supervision.unpublished_annotations(Path(patroni_yml))
        helpers.append(Helper(partial(_while_exists, unpublished, "publish-findings"), REPEAT_INTERVAL))
    if is_enabled("SAMPLER"):
        helpers.append(Helper(lambda: [POD, "sampler"], SAMPLER_INTERVAL, SAMPLER_INTERVAL))
    if logs := os.environ.get(supervision.LOG_ENVIRONMENT):
        helpers.append(Helper(partial(_log_shipping, Path(logs))))
    return helpers


def _while_exists(marker: Path, command: str) -> list[str]:
    return [POD, command] if marker.exists() else []


def _finish_switch(layout: VolumeLayout) -> list[str]:
    """Return the command that finishes a switch, if an attempt has failed on this primary.

    A promotion starts the first attempt.
    """
    is_due = lock.needs_finishing(layout.directory) and not (layout.data / "standby.signal").exists()
    return [POD, "finish-upgrade"] if is_due else []


def _archive_catch_up(layout: VolumeLayout) -> list[str]:
    return [POD, "catch-up-archive"] if layout.missing_archive.exists() or layout.unsent_wal.exists() else []


def _base_backup(layout: VolumeLayout, variables: Path) -> list[str]:
    """Due on schedule, or after the archiver, a user, a switch of the data or a newer server has written its file."""
    next_run = supervision.next_run_file(variables)
    records = (layout.data / HISTORY, layout.data / WRITTEN_BY)
    if not _claim_run(next_run, layout.check_needed, layout.backup_needed, layout.backup_request, *records):
        return []
    return [POD, "base-backup", "--environment", str(variables), "--next", str(next_run)]


def _copy_archive(variables: Path, of_copy: Path) -> list[str]:
    """Due on the leader: every hour, and after the archiver or the backup program has asked."""
    # Imported on demand, because most pods have no copy.
    from pgarchive.copy.state import State

    state = State(of_copy)
    is_due = state.leading.exists() and _claim_run(supervision.next_run_file(of_copy), state.request)
    return [POD, "copy-archive", str(variables)] if is_due else []


def _log_shipping(variables: Path) -> list[str]:
    """Due on schedule, and at the pod's start, because the scheduled time may have passed while the pod was down."""
    # Imported on demand, because most pods ship no logs.
    from pgherd_instance.jobs.log_shipping import report

    if not _claim_run(supervision.next_run_file(variables)):
        return []
    report.begin_run(variables)
    return [POD, "ship-logs", str(variables)]


def _logical_upgrade(directory: Path) -> list[str]:
    """Due while a marker file in the upgrade directory asks for replication to the previous version, or for a cleanup.

    Publications need that if their owner has died: slots retain WAL, and Patroni watches only those that it created.
    """
    if (directory / lock.FOLLOWS).exists():
        return [POD, "follow-upgrade"]
    is_abandoned = (directory / lock.PUBLISHED).exists() and not lock.is_held(directory)
    return [POD, "forget-upgrade"] if is_abandoned else []


class UnfinishedRestore:
    """Its deletion is due when no job has continued it for ``seconds``, or as soon as the database needs the space."""

    def __init__(self, layout: VolumeLayout, seconds: float = RESTORE_KEPT) -> None:
        self._layout, self._seconds = layout, seconds
        self._in_use = time.monotonic()

    def __call__(self) -> list[str]:
        if not self._layout.has_unfinished_restore() or lock.is_held(self._layout.directory):
            self._in_use = time.monotonic()
            return []
        is_wanted = time.monotonic() < self._in_use + self._seconds
        return [] if is_wanted and disk_space.measure(self._layout.root).has_space_for(0) else [POD, "delete-restore"]


def _claim_run(next_run: Path, *markers: Path) -> bool:
    """Return True if the time in ``next_run`` has come, or if a marker is newer than that file. Raises OSError.

    The file then gets the time of a retry, in case the program dies before it writes its own.
    """
    with contextlib.suppress(OSError, ValueError):
        scheduled = next_run.stat().st_mtime
        if time.time() < int(next_run.read_text()) and all(_written(marker) <= scheduled for marker in markers):
            return False
    next_run.write_text(str(int(time.time()) + supervision.RETRY))
    return True


def _written(file: Path) -> float:
    try:
        return file.stat().st_mtime
    except OSError:
        return 0.0


class Checkpoint(Helper):
    """A checkpoint before a primary shuts down. It starts at once.

    During the shutdown checkpoint, clients wait and Patroni does not renew the leader lock. During this one, both
    continue, and it leaves little for the other to write.
    """

    def __init__(self) -> None:
        super().__init__(lambda: [POD, "checkpoint"])
        self._deadline = time.monotonic() + CHECKPOINT_LIMIT
        self.tick()

    def is_worth_waiting_for(self) -> bool:
        if not self.is_running:
            return False
        if time.monotonic() < self._deadline:
            return True
        logger.warning("the checkpoint takes longer than %.0f s; shutting down without it", CHECKPOINT_LIMIT)
        return False
