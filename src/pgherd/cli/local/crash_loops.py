"""Stops ``pgherd up`` if a process that it waits for keeps crashing.

The message has the error of the first crash, because later ones often only follow from it. Poolers and the console are
not watched: the database works without them.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import TypeVar

from localkube import supervisor
from pgherd.cli.local.home import Home
from pgherd.cli.local.processes import CONSOLE
from pgherd.client.views.members import Members
from pgherd.errors import LocalError, PgherdError
from pgherd.facts.objects.pods import ContainerStatus, Pod, Terminated
from pgherd.kube.client import Kube, LogOptions
from pgherd.kube.resources import PODS

T = TypeVar("T")

PAUSE = 0.25
LONG_BACK_OFF = 15.0
"""Seconds. The node delays a restart for longer only after the third crash, which may have been before this command."""
FAILING_STARTS = 45.0
"""Seconds in which Patroni tries at least three times to start PostgreSQL. Its container keeps running meanwhile."""
AGAIN = "After fixing the cause, run pgherd down and pgherd up"

_EXCEPTION = re.compile(r"^Traceback \(most recent call last\):\n(?: .*\n)+(.+)", re.MULTILINE)
_ERROR = re.compile(r'^.*(?:\b(?:ERROR|CRITICAL|FATAL|PANIC)\b|"level": ?"(?:error|fatal|panic)").*', re.MULTILINE)


def first_error(log: str) -> str:
    """Return the first exception in a log, or else its first error, or else its last line."""
    if exception := _EXCEPTION.search(log):
        return exception[1]
    if error := _ERROR.search(log):
        return error[0]
    return log.strip().rpartition("\n")[2] or "it logged nothing"


async def unless_a_service_loops(home: Home, work: Awaitable[T]) -> T:
    """Return the result of ``work``. Raises LocalError as soon as localkube, etcd or the operator keeps crashing."""
    task = asyncio.ensure_future(work)
    try:
        while not task.done():
            for service in supervisor.status(home.directory):
                if service.is_looping and service.name != CONSOLE:
                    raise _loop(service.name, first_error(service.first_output), str(home.log(service.name)))
            await asyncio.wait([task], timeout=PAUSE)
        return task.result()
    finally:
        task.cancel()
        await asyncio.wait([task])


@dataclass
class FailurePeriod:
    """The current, uninterrupted period in which something fails."""

    since: float | None = None

    def duration(self, *, is_failing: bool) -> float:
        """Record an observation, and return the period's length in seconds."""
        now = time.monotonic()
        self.since = (self.since or now) if is_failing else None
        return now - (self.since or now)


@dataclass
class _Container:
    """``errors`` has the crashes since the command began, by their number among the container's runs."""

    errors: dict[int, str] = field(default_factory=dict)
    back_off: FailurePeriod = field(default_factory=FailurePeriod)


class MemberWatch:
    """Notes each crash of a member when it appears, because the node keeps only the last two logs."""

    def __init__(self, kube: Kube) -> None:
        self._kube = kube
        self._begun = datetime.now(UTC).replace(microsecond=0)
        self._containers: dict[tuple[str, str], _Container] = {}
        self._starts: dict[str, FailurePeriod] = {}

    async def check(self, cluster: str, members: Members) -> None:
        """Raise LocalError if a container of a member, or its PostgreSQL, keeps crashing."""
        for pod in members.pods:
            name = pod.metadata.name
            logs = f"pgherd -n {pod.metadata.namespace} logs {cluster} --member {name}"
            for status in (*pod.status.init_container_statuses, *pod.status.container_statuses):
                if error := await self._error_of_loop(pod, status):
                    raise _loop(f"container {status.name} of {name}", error, logs)
            row = members.find(name)
            starts = self._starts.setdefault(pod.metadata.uid, FailurePeriod())
            if starts.duration(is_failing=row.fails_to_start) > FAILING_STARTS:
                raise _loop(name, row.trouble, logs)

    async def _error_of_loop(self, pod: Pod, status: ContainerStatus) -> str:
        """Return the container's first known error if it is in a crash loop, or ''."""
        known = self._containers.setdefault((pod.metadata.uid, status.name), _Container())
        is_delayed = status.state.waiting is not None and status.state.waiting.reason == "CrashLoopBackOff"
        delay = known.back_off.duration(is_failing=is_delayed)
        ended = status.last_state.terminated
        # In other states, a restart may replace the log while it is read.
        if ended is None or not (is_delayed or status.state.running):
            return ""
        run = status.restart_count if is_delayed else status.restart_count - 1
        if run not in known.errors and (self._is_new_crash(ended) or delay > LONG_BACK_OFF):
            log = LogOptions(status.name, previous=not is_delayed)
            known.errors[run] = await self._error(pod, ended, log)
        is_loop = len(known.errors) >= supervisor.CRASH_LOOP or delay > LONG_BACK_OFF
        return known.errors[min(known.errors)] if is_loop else ""

    def _is_new_crash(self, ended: Terminated) -> bool:
        return bool(ended.exit_code and ended.finished_at and datetime.fromisoformat(ended.finished_at) >= self._begun)

    async def _error(self, pod: Pod, ended: Terminated, log: LogOptions) -> str:
        error = first_error(ended.message or await self._read(pod, log))
        return f"{error} (exit code {ended.exit_code})"

    async def _read(self, pod: Pod, log: LogOptions) -> str:
        """Read the log of a crash. If the container has just restarted, that has become the previous one."""
        results = []
        for options in (log, replace(log, previous=True)):
            lines = self._kube.logs(PODS.at(pod.metadata.namespace, pod.metadata.name), options)
            try:
                if output := "\n".join([line async for line in lines]):
                    return output
                results.append("")
            except PgherdError as error:
                results.append(f"its log cannot be read: {error}")
        return results[0]


def _loop(subject: str, error: str, log: str) -> LocalError:
    return LocalError("\n        ".join((f"{subject} keeps crashing: {error}", f"Log: {log}", AGAIN)))
