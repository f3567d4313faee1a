"""Runs a job: one at a time for each group of kinds, detached from its caller, and with a heartbeat."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import logging
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

import msgspec

from pgherd_instance.dcs import reports
from pgherd_instance.postgres import connection
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import imports, lock, supervision, whole_files
from pgjobs import HEARTBEAT, UPGRADE, Goal, Phase, Report, Request, group_of
from pgjobs.reporting import report_of

if TYPE_CHECKING:
    from pgherd_instance.dcs.client import Dcs

logger = logging.getLogger(__name__)

AT_MOST_EVERY = 3.0
"""Seconds between two reports that differ only in their message."""
LONGEST_MESSAGE = 8000
STOPS_WITHIN = 90.0
"""Seconds after the stop request within which the main program takes over, if it ever does."""
GOAL_FILES = {Goal.PAUSE: "go", Goal.SWITCH: "held"}
"""Files next to the lock that raise the goal of the running job."""
HANDED_OVER = (Phase.STOP, Phase.RUN)


@dataclass(frozen=True)
class JobType:
    """``run`` does the work, and reports its end. ``first`` is the first report.

    ``retry`` is the phase after an unexpected error. ``validate`` raises InstanceError for the caller. If a job
    ``is_replaceable``, it is safe to kill at any point, and a different request takes its place.
    """

    run: Callable[[Job], None]
    first: tuple[Phase, str]
    retry: Phase = Phase.CHECK
    validate: Callable[[Job], object] = lambda _: None
    is_replaceable: bool = False


@dataclass(frozen=True)
class Conversation:
    """The result of a conversation's first request, and the function that answers all further ones."""

    first: object
    answer: Callable[[Request], object]


class Job:
    """A request, with what its work needs. ``directory`` has the lock and the work files."""

    def __init__(self, request: Request) -> None:
        self.request, self._patroni = request, connection.patroni()
        self.layout = InstanceLayout.configured(self._patroni)
        group = group_of(request.kind)
        # The files of other jobs can hold passwords, so they are not on the volume.
        self.directory = self.layout.directory if group == UPGRADE else supervision.patroni_file().with_name(group)
        self.report: Report | None = None
        self._published: Report | None = None
        self._published_at = 0.0
        self._lock = threading.Lock()

    @functools.cached_property
    def dcs(self) -> Dcs:
        # Imported on demand: it takes half a second, and clients wait while the goal is raised.
        with imports.fast():
            from pgherd_instance.dcs.client import Dcs

        return Dcs(self._patroni)

    @property
    def only_checks(self) -> bool:
        return self.request.goal is Goal.CHECK

    def may_reach(self, goal: Goal) -> bool:
        """True if the job was submitted with this goal or a higher one, or has been given one since."""
        order = list(Goal)
        raised = [one for one, name in GOAL_FILES.items() if (self.directory / name).exists()]
        return max(map(order.index, [self.request.goal, *raised])) >= order.index(goal)

    def say(
        self, phase: Phase, message: str, fields: msgspec.Struct | None = None, /, *, at_once: bool = False
    ) -> None:
        """Report progress. A new phase or result is published at once, and a new message at a limited rate."""
        with self._lock:
            self.report, last = report_of(self.request, phase, message[:LONGEST_MESSAGE], fields), self._published
            is_news = last is None or (last.phase, last.result) != (phase, self.report.result)
            self._publish(at_once=at_once or is_news)

    def beat(self) -> None:
        """Repeat the last report, so that the operator does not submit the job again."""
        while True:
            time.sleep(AT_MOST_EVERY / 3)
            with self._lock:
                # Once the server stops, the main program reports.
                if self.report is not None and self.report.phase not in HANDED_OVER:
                    self._publish(at_once=False)

    def _publish(self, *, at_once: bool) -> None:
        pause = HEARTBEAT if self.report == self._published else AT_MOST_EVERY
        if self.report is not None and (at_once or time.monotonic() > self._published_at + pause):
            self._published, self._published_at = self.report, time.monotonic()
            reports.publish(self.layout, self.dcs, self.request.kind, self.report)


def change_goal(job: Job) -> bool:
    """Give the running job the request's goal. Return False if it is not running. An empty id means any job."""
    request, stored = job.request, reports.read(job.layout, job.request.kind)
    if not lock.is_held(job.directory):
        if request.goal is not Goal.CANCEL:
            reports.publish_again(job.layout, job.dcs, request.kind)
        return False
    if stored is not None and request.id not in ("", stored.id):
        return False
    if request.goal is Goal.CANCEL:
        os.kill(lock.holder(job.directory), signal.SIGTERM)
    elif request.goal in GOAL_FILES:
        (job.directory / GOAL_FILES[request.goal]).touch()
    return True


def submit(job: Job, job_type: JobType) -> bool:
    """Start the job in the background, unless it runs or has ended. Return True if it was started."""
    job_type.validate(job)
    stored = reports.read(job.layout, job.request.kind)
    if stored is not None and stored.phase.is_final:
        if _is_same(job.request, stored):
            reports.publish_again(job.layout, job.dcs, job.request.kind)
            return False
        lock.await_release(job.directory, seconds=5.0)  # the last job is exiting
    if job_type.is_replaceable:
        _make_room(job)
    return run(job, job_type, detached=True)


def run(job: Job, job_type: JobType, *, detached: bool = False) -> bool:
    """Run the job under the lock. Return False if another job has the lock, or if this one is switching the data."""
    with lock.held(job.directory) as acquired:
        if not acquired or _is_switching(job):
            return False
        for name in GOAL_FILES.values():
            (job.directory / name).unlink(missing_ok=True)
        job.say(*job_type.first)
        if not detached:
            _work(job, job_type)
        elif child := os.fork():
            lock.hand_to(job.directory, child)
            while os.getsid(child) != child:  # until then, the end of the exec could kill it
                time.sleep(0.01)
        else:
            _work_detached(job, job_type)
    return True


def kill(job: Job) -> None:
    """Kill the running job of this kind. Its process group includes the programs that it started."""
    while lock.is_held(job.directory):
        with contextlib.suppress(ProcessLookupError, ValueError):
            os.killpg(lock.holder(job.directory), signal.SIGKILL)
        lock.await_release(job.directory, seconds=1.0)


def _make_room(job: Job) -> None:
    """Kill a job that has another request. A new password changes the request, but not its id."""
    digest, record = hashlib.sha256(msgspec.json.encode(job.request)).hexdigest(), job.directory / "request"
    if not record.is_file() or record.read_text() != digest:
        kill(job)
        whole_files.write(record, digest)


def _is_same(request: Request, report: Report) -> bool:
    return bool(request.id) and report.is_about(request.id, check=request.goal is Goal.CHECK)


def _is_switching(job: Job) -> bool:
    stored = reports.read(job.layout, job.request.kind)
    if stored is None or stored.phase not in HANDED_OVER or not _is_same(job.request, stored):
        return False
    return (datetime.now(UTC) - datetime.fromisoformat(stored.at)).total_seconds() < STOPS_WITHIN


def _work(job: Job, job_type: JobType) -> None:
    threading.Thread(target=job.beat, name="reports", daemon=True).start()
    try:
        job_type.run(job)
    except Exception as error:
        job.say(job_type.retry, f"unexpected {type(error).__name__}; see {log_file(job)} in the pod")
        raise


def _work_detached(job: Job, job_type: JobType) -> NoReturn:
    """Work in the forked process, which survives the loss of the connection, the operator or the API server."""
    try:
        os.setsid()
        os.chdir((log := log_file(job)).parent)
        with open(os.devnull) as nothing, log.open("ab") as output:
            for stream, descriptor in ((nothing, 0), (output, 1), (output, 2)):
                os.dup2(stream.fileno(), descriptor)
        _work(job, job_type)
    except Exception:
        logger.exception("the %s has failed", job.request.kind)
    finally:
        sys.stderr.flush()
        os._exit(0)


def log_file(job: Job) -> Path:
    """Return the job's log. Spilo's is in the home directory, which restricted pods cannot write."""
    if group_of(job.request.kind) != UPGRADE:
        return job.directory / "log"
    home = Path(os.environ.get("PGHERD_POD_ROOT", "") + os.environ.get("PGHOME", "/home/postgres"))
    return (home if os.access(home, os.W_OK) else supervision.patroni_file().parent) / "last_upgrade.log"
