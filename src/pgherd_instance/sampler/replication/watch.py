"""Judges each reading in a thread of its own, so that a source that does not answer delays no sample."""

from __future__ import annotations

import contextlib
import queue
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

import msgspec
import psutil

from pgarchive.names import is_segment
from pgherd_instance.sampler import files
from pgherd_instance.sampler.replication import stream
from pgherd_instance.sampler.replication.marker import Marker
from pgherd_instance.sampler.replication.reading import QUERY, Obstacle, Offer, Reading
from pgherd_instance.sampler.replication.verdict import ArchiveActivity, Verdict, mode_of
from pgherd_instance.sampler.server import Connection, Unavailable
from pgherd_instance.system import processes, whole_files
from pgherd_instance.system.volume import KEPT_END
from pgjobs.replication import Cause, Mode, Report

ARCHIVE_INTERVAL, ARCHIVE_TIMEOUT = 15.0, 25.0
"""Least seconds between two checks of an archive, and the time limit of one."""
_ANSWER: msgspec.json.Decoder[Offer | Obstacle] = msgspec.json.Decoder(Offer | Obstacle)


class Watch:
    """Writes the report to the directory ``recent``.

    ``archive`` is the directory with the variables of a standby's archive. ``logged`` returns the receiver's error.
    """

    def __init__(self, data: Path, recent: Path, archive: Path, logged: Callable[[], str]) -> None:
        self._data, self._recent, self._archive, self._logged = data, recent, archive, logged
        self._readings: queue.Queue[Reading] = queue.Queue(maxsize=1)
        self._verdict, self._activity = Verdict(), ArchiveActivity()
        self._marker = Marker()
        self._role: object = None
        self._archive_answer: Offer | Obstacle | None = None
        self._archive_asked = 0.0

    def read(self, server: Connection) -> None:
        """Take a reading, in the thread that owns the connection. It replaces one that was not judged yet."""
        with contextlib.suppress(queue.Empty):
            self._readings.get_nowait()
        with contextlib.suppress(Unavailable):
            self._readings.put(server.read(QUERY, Reading))

    def run(self) -> NoReturn:
        while True:
            reading = self._readings.get()
            # A report that is not renewed is withdrawn.
            with contextlib.suppress(OSError):
                report = self.judge(reading, files.read_cluster(self._recent), time.time())
                whole_files.write(self._recent / files.REPLICATION_FILE, msgspec.json.encode(report))

    def judge(self, reading: Reading, cluster: files.Cluster, now: float) -> Report:
        """Compare the reading with the member's source. Raises OSError."""
        role = (reading.in_recovery, reading.identifier, cluster.leader, cluster.leads)
        if role != self._role:
            self._role, self._verdict, self._archive_answer = role, Verdict(), None
            self._activity = ArchiveActivity()
        if not reading.in_recovery:
            return self._verdict.of_primary(reading, cluster, now)
        if not cluster.leads and cluster.leader is None:
            return Report(Mode.CHECKING)
        reading = msgspec.structs.replace(reading, suspended=_suspended(reading))
        unmarked = self._marker.renew(reading, now) if cluster.is_delayed else None
        if mode_of(reading, cluster) is Mode.STREAM:
            answer = stream.ask(reading, cluster.leader, self._logged())
            if isinstance(answer, Obstacle) and answer.cause == Cause.NO_STREAM and (self._data / KEPT_END).exists():
                answer = Obstacle(Cause.DIVERGED, "it has lost commits that this cluster has")  # no error is logged
            if isinstance(answer, Offer):
                self._activity, self._archive_answer = ArchiveActivity(), None
            elif cluster.follows_archive:
                self._recent_archive_answer(reading, now)
        else:
            answer = self._recent_archive_answer(reading, now)
        report = self._verdict.of_follower(reading, cluster, answer, now, unmarked)
        may_archive = cluster.follows_archive and self._activity.may_be_written(now)
        return msgspec.structs.replace(report, source_may_archive=may_archive)

    def _recent_archive_answer(self, reading: Reading, now: float) -> Offer | Obstacle:
        if self._archive_answer is None or abs(now - self._archive_asked) >= ARCHIVE_INTERVAL:
            self._archive_answer, self._archive_asked = self._ask_archive(reading), now
            self._activity.note(self._archive_answer, now)
        return self._archive_answer

    def _ask_archive(self, reading: Reading) -> Offer | Obstacle:
        # SQL knows only the timeline of the last restartpoint.
        segments = (file.name for file in (self._data / "pg_wal").iterdir() if is_segment(file.name))
        timeline = int(max(segments, default="1")[:8], 16)
        arguments = (self._archive, reading.identifier, timeline, reading.replayed, reading.segment_size)
        command = [sys.executable, "-m", "pgherd_instance", "archive-offer", *map(str, arguments)]
        try:
            done = subprocess.run(command, capture_output=True, timeout=ARCHIVE_TIMEOUT, check=True)
            return _ANSWER.decode(done.stdout)
        except subprocess.TimeoutExpired:
            return Obstacle(Cause.ARCHIVE_UNREADABLE, f"no answer within {ARCHIVE_TIMEOUT:.0f} s")
        except subprocess.CalledProcessError as error:
            return Obstacle(Cause.ARCHIVE_UNREADABLE, f"its reader exited with status {error.returncode}")


def _suspended(reading: Reading) -> str:
    """Name the process of the replication that a signal or a debugger has stopped; empty if there is none."""
    for name, process in (("the startup process", reading.startup), ("the WAL receiver", reading.receiver)):
        if process and processes.state(process.pid) in (psutil.STATUS_STOPPED, psutil.STATUS_TRACING_STOP):
            return f"{name}, PID {process.pid}"
    return ""
