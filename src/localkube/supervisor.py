"""Keeps localkube and the operator running, detached from any terminal: ``python -m localkube.supervisor HOME``.

Each home has one supervisor, which holds a lock that the kernel releases when it exits. ``HOME/run/services.json``
lists the services. ``HOME/run/NAME.json`` has each one's PID and start time, so that a new supervisor can adopt the
services of a killed one. A service that exits is restarted, with backoff if it keeps failing early.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from localkube import whole_files
from localkube.node import processes

FIRST_PAUSE, LONGEST_PAUSE, GROWN_UP = 0.5, 30.0, 60.0
STOP_SECONDS = 60.0
LOG_LIMIT = 10 * 2**20
CRASH_LOOP = 3
"""Early exits in a row after which a service is not expected to recover. It is still restarted."""
KEPT_OUTPUT = 16 * 2**10


class SupervisorError(Exception):
    """The supervisor could not be started or stopped; the message says where to look."""


@dataclass(frozen=True)
class Service:
    """A command to keep running. ``stop`` names the signal that asks it to end for good.

    When command or environment change, the running one gets SIGTERM and the new one follows.
    """

    name: str
    command: Sequence[str]
    environment: Mapping[str, str] = field(default_factory=dict)
    stop: str = "SIGTERM"


@dataclass(frozen=True)
class ServiceStatus:
    """While a service waits for its restart, ``first_output`` is what it logged before the first of its ``crashes``."""

    name: str
    pid: int
    running: bool
    crashes: int = 0
    first_output: str = field(default="", repr=False)

    @property
    def is_looping(self) -> bool:
        return self.crashes >= CRASH_LOOP


def start(home: Path, services: Sequence[Service], seconds: float = 30.0) -> bool:
    """Start these services in order and wait until all have started. Return False if they were already running.

    They replace any other running services. One that keeps crashing counts as started, and :func:`status` reports it.

    :raises SupervisorError: the supervisor ended, or took longer.
    """
    run = _directory(home)
    spec = json.dumps([asdict(service) for service in services], indent=1)
    file = run / "services.json"
    if _supervisor(home):
        if file.exists() and file.read_text() == spec and all(s.running for s in status(home)):
            return False
        _stop_supervisor(home, signal.SIGUSR1)
    names = {service.name for service in services}
    for keeper in [_Keeper(home, service) for service in _services(home)]:
        # Ending a service that is down deletes the record of its crashes.
        if keeper.service.name not in names or not keeper.found():
            asyncio.run(keeper.end())
    whole_files.write(file, spec, 0o600)
    with _log(run, "supervisor").open("ab") as log:
        process = subprocess.Popen(
            [sys.executable, "-m", "localkube.supervisor", str(home)],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            cwd="/",
            start_new_session=True,
        )
    end = time.monotonic() + seconds
    while not (_supervisor(home) == process.pid and all(one.running or one.is_looping for one in status(home))):
        if process.poll() is not None or time.monotonic() > end:
            raise SupervisorError(f"the services of {home} do not start: see {run}/*.log")
        time.sleep(0.02)
    return True


def stop(home: Path) -> None:
    """Stop supervisor and services, last started first, and whatever is left of the pods of this home.

    Pods end cleanly if a service sees to that (localkube does, on SIGUSR1).
    """
    _stop_supervisor(home, signal.SIGTERM)
    for service in reversed(_services(home)):
        asyncio.run(_Keeper(home, service).end())
    asyncio.run(processes.end_pods(home))


def status(home: Path) -> list[ServiceStatus]:
    return [_Keeper(home, service).status() for service in _services(home)]


class _Keeper:
    """One service."""

    def __init__(self, home: Path, service: Service) -> None:
        self.service = service
        self._run = _directory(home)
        self._record = self._run / f"{service.name}.json"
        self._log = self._run / f"{service.name}.log"
        self._crashes, self._first_output = 0, ""

    def found(self) -> int:
        """Return the pid of the running service, even if another supervisor started it, or 0."""
        return self.status().pid

    def status(self) -> ServiceStatus:
        record = self._read()
        if record and processes.is_running(record["pid"]) and processes.start_time(record["pid"]) == record["started"]:
            return ServiceStatus(self.service.name, record["pid"], True)
        return ServiceStatus(self.service.name, 0, False, record.get("crashes", 0), record.get("first_output", ""))

    async def keep(self, stopping: asyncio.Event) -> None:
        pause = 0.0
        while not stopping.is_set():
            begun = time.monotonic()
            pid = self.found() if self._same() else await self.end("SIGTERM")
            child = None if pid else self._start()
            ended = asyncio.ensure_future(processes.ended(child.pid if child else pid))
            asked = asyncio.ensure_future(stopping.wait())
            await asyncio.wait({ended, asked}, return_when=asyncio.FIRST_COMPLETED)
            if ended.done():
                code = child.wait() if child else "unknown"
                is_first = not self._crashes or time.monotonic() - begun > GROWN_UP
                pause = FIRST_PAUSE if is_first else min(LONGEST_PAUSE, pause * 2)
                # A full disk must not end the supervisor.
                with contextlib.suppress(OSError):
                    self._note_crash(is_first=is_first)
                sys.stderr.write(f"{time.strftime('%FT%T')} {self.service.name} ended ({code}), again in {pause:g} s\n")
                sys.stderr.flush()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(pause):
                        await stopping.wait()
            ended.cancel()
            asked.cancel()

    async def end(self, number: str = "") -> int:
        """Stop the service if it is running. Return 0, meaning no PID."""
        if pid := self.found():
            processes.send(pid, signal.Signals[number or self.service.stop])
            try:
                async with asyncio.timeout(STOP_SECONDS):
                    await processes.ended(pid)
            except TimeoutError:
                processes.send(pid, signal.SIGKILL)
                await processes.ended(pid)
        self._record.unlink(missing_ok=True)
        return 0

    def _note_crash(self, *, is_first: bool) -> None:
        self._crashes = 1 if is_first else self._crashes + 1
        if record := self._read():
            if is_first:
                self._first_output = _end_of(self._log, record.get("log_offset", 0))
            self._write({**record, "crashes": self._crashes, "first_output": self._first_output})

    def _same(self) -> bool:
        return self._read().items() >= self._desired().items()

    def _desired(self) -> dict[str, object]:
        return {"command": list(self.service.command), "environment": dict(self.service.environment)}

    def _start(self) -> subprocess.Popen[bytes]:
        with _log(self._run, self.service.name).open("ab") as log:
            offset = log.tell()
            child = subprocess.Popen(
                self.service.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **self.service.environment},
                cwd="/",
                start_new_session=True,
            )
        started = processes.start_time(child.pid)
        self._write({"pid": child.pid, "started": started, "log_offset": offset, **self._desired()})
        return child

    def _read(self) -> dict[str, Any]:
        try:
            return dict(json.loads(self._record.read_text()))
        except (OSError, ValueError):
            return {}

    def _write(self, record: Mapping[str, object]) -> None:
        whole_files.write(self._record, json.dumps(record), 0o600)


def _end_of(log: Path, offset: int) -> str:
    """Return the text after ``offset``, but at most the last :data:`KEPT_OUTPUT` bytes."""
    with log.open("rb") as file:
        file.seek(max(offset, log.stat().st_size - KEPT_OUTPUT))
        return file.read().decode(errors="replace")


def _directory(home: Path) -> Path:
    run = home / "run"
    run.mkdir(parents=True, exist_ok=True)
    return run


def _services(home: Path) -> list[Service]:
    try:
        return [Service(**entry) for entry in json.loads((_directory(home) / "services.json").read_text())]
    except FileNotFoundError:
        return []


def _log(run: Path, name: str) -> Path:
    log = run / f"{name}.log"
    if log.exists() and log.stat().st_size > LOG_LIMIT:
        log.replace(run / f"{name}.log.1")
    return log


def _supervisor(home: Path) -> int:
    """The pid of the supervisor that holds the lock of this home, 0 if none does."""
    with (_directory(home) / "supervisor.lock").open("a+") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.seek(0)
            return int(lock.read() or 0)
    return 0


def _stop_supervisor(home: Path, number: signal.Signals) -> None:
    end = time.monotonic() + 2 * STOP_SECONDS + 10
    while pid := _supervisor(home):
        processes.send(pid, number)
        while _supervisor(home) == pid:
            if time.monotonic() > end:
                raise SupervisorError(f"supervisor {pid} did not stop: see {home}/run/supervisor.log")
            time.sleep(0.02)


@contextlib.contextmanager
def _lock(home: Path) -> Iterator[None]:
    """Hold the home's lock. Status checks also take it briefly.

    :raises BlockingIOError: another supervisor holds it.
    """
    with (_directory(home) / "supervisor.lock").open("a+") as lock:
        for _ in range(50):
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            time.sleep(0.02)
        else:
            raise BlockingIOError
        lock.truncate(0)
        lock.write(str(os.getpid()))
        lock.flush()
        yield


async def _supervise(home: Path) -> None:
    stopping, leaving = asyncio.Event(), asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)

    def leave() -> None:
        leaving.set()
        stopping.set()

    loop.add_signal_handler(signal.SIGUSR1, leave)
    keepers = [_Keeper(home, service) for service in _services(home)]
    async with asyncio.TaskGroup() as group:
        for keeper in keepers:
            group.create_task(keeper.keep(stopping))
    # SIGUSR1: another supervisor follows and takes over what it wants to keep.
    for keeper in [] if leaving.is_set() else reversed(keepers):
        await keeper.end()


def main(home: str) -> None:
    try:
        with _lock(Path(home)):
            asyncio.run(_supervise(Path(home)))
    except BlockingIOError:
        sys.stderr.write(f"a supervisor of {home} already runs\n")


if __name__ == "__main__":
    main(sys.argv[1])
