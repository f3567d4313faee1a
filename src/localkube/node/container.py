"""The lifecycle of one container, including restarts.

The state survives a crash of localkube. The record with the container ID is saved before the start, and the shim writes
its own PID and the exit code. The next localkube therefore finds a running shim with that ID, an exit code, or orphaned
processes, which it kills. A container counts as terminated only when all its processes have exited.
"""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import signal
import subprocess
import uuid
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from localkube.api import Object
from localkube.controllers.recorder import now
from localkube.node import inside, packages, probes, processes
from localkube.node.container_record import Record
from localkube.node.environment import ConfigError, command_line, container_environment
from localkube.node.images import Image
from localkube.node.inside import PodContext, resolve
from localkube.node.installation import PackageError
from localkube.node.pgbouncer import ensure_pgbouncer
from localkube.node.sandbox import Launch
from localkube.node.volumes import MountError, link_postgresql, link_program

BACK_OFF = 10.0
BACK_OFF_LIMIT = 300.0
BACK_OFF_RESET = 600.0
"""In seconds: the initial restart backoff, its limit, and the uptime after which it is reset."""

LONGEST_MESSAGE = 4096
"""Kubernetes' limit on a termination message, in bytes."""
SPAWN_POLL = 0.005
UNSUPPORTED = {"startupProbe", "lifecycle"}


class StartError(Exception):
    """The program could not be started."""


class Container:
    """``changed`` is called after each change of what :meth:`status` says."""

    def __init__(self, context: PodContext, spec: Object, before: Object, changed: Callable[[], None]) -> None:
        """``before`` is its status as an earlier localkube wrote it, empty for a new one."""
        self._context = context
        self.spec = spec
        self.name: str = spec["name"]
        self._changed = changed
        self._file = context.directory / ".state" / f"{self.name}.json"
        self._record = Record.read(self._file)
        self._stopping = asyncio.Event()
        self.adopted = asyncio.Event()
        # Known from the start, because a pod that is terminating is stopped before its containers are adopted.
        self._shim = self._surviving_shim()
        self.state: Object = before.get("state") or {"waiting": {"reason": "ContainerCreating"}}
        self.ready = bool(before.get("ready"))

    @property
    def root(self) -> Path:
        return self._context.directory / self.name

    def log(self, restarts: int | None = None) -> Path:
        number = self._record.restarts if restarts is None else restarts
        return self._context.directory / ".logs" / f"{self.name}.{number}.log"

    @property
    def restarts(self) -> int:
        return self._record.restarts

    @property
    def running(self) -> bool:
        return "running" in self.state

    @property
    def is_started(self) -> bool:
        """True from the start of its process to its end. It can write to its log before it counts as running."""
        return bool(self._record.started)

    def status(self) -> Object:
        image = self.spec.get("image", "")
        identity = {"containerID": f"localkube://{self._record.id}"} if self._record.id else {}
        return {
            "name": self.name,
            "image": image,
            "imageID": f"localkube://{image}",
            "ready": self.ready,
            "started": self.running,
            "restartCount": self._record.restarts,
            "state": self.state,
            "lastState": {"terminated": self._record.last} if self._record.last else {},
            **identity,
            **({"resources": self.spec.get("resources") or {}} if self.running else {}),
        }

    async def run(self, again: Callable[[int], bool]) -> int:
        """Start, and start again as long as ``again(exit code)`` says so; returns the last exit code."""
        code = await self._adopt()
        while True:
            if code is None:
                code = await self._start_until_possible()
            if self._stopping.is_set() or not again(code):
                return code
            await self._pause()
            if self._stopping.is_set():
                return code
            code = None

    async def stop(self, grace: float) -> None:
        """SIGTERM, and SIGKILL to all that is left when the grace period (seconds) is over."""
        self._stopping.set()
        if self._record.failures:
            # Like a restarted kubelet, the next localkube begins without a back-off.
            self._record.failures = 0
            with contextlib.suppress(OSError):
                self._record.write(self._file)
        await self._end(grace)

    async def kill(self) -> None:
        self._stopping.set()
        await processes.kill_all(self._record.id, self._places())

    async def _end(self, grace: float) -> None:
        shim, sandbox = self._shim, self._context.sandbox
        if not shim:
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(grace):
                if program := sandbox.program(shim):
                    if sandbox.namespace:
                        await processes.ready_to_end(program)
                    processes.send(program, signal.SIGTERM)
                    await processes.ended(shim)
        await processes.kill_all(self._record.id, self._places())

    def command_in(self, argv: Sequence[str], *, tty: bool = False) -> tuple[list[str], dict[str, str]]:
        """Return the argv and environment that run a command in this container, as its user."""
        program = self._context.sandbox.program(self._shim) if self._shim else 0
        if not program:
            raise StartError(f'container "{self.name}" is not running')
        environment = processes.environment_of(self._shim)
        return self._context.sandbox.enter(program, self._directory(), resolve(self.root, argv), tty=tty), environment

    async def _adopt(self) -> int | None:
        """Adopt a container from an earlier localkube and return its exit code; None if there is none."""
        if not self._record.id:
            self.adopted.set()
            return None
        if not self._record.started:
            self.adopted.set()
            self._set({"terminated": self._record.last})
            return int(self._record.last["exitCode"])
        if shim := self._surviving_shim():
            return await self._attend(shim)
        return await self._finish(self._record.started)

    def _surviving_shim(self) -> int:
        """Return the PID of the shim that an earlier localkube started, or 0 if it does not run."""
        with contextlib.suppress(OSError, ValueError):
            shim = int(self._prefix().with_suffix(".pid").read_text())
            if processes.mark_of(shim) == self._record.id and processes.is_running(shim):
                return shim
        return 0

    async def _start_until_possible(self) -> int:
        """Start the container and wait for its exit. Retry a start that is not yet possible, and report why."""
        attempts = 0
        while not self._stopping.is_set():
            try:
                await self._fetch()
                if self._stopping.is_set():
                    break
                process = self._start()
                return await self._attend(process.pid, process)
            except PackageError as error:
                reason, problem = ("ErrImagePull", "ImagePullBackOff")[min(attempts, 1)], str(error)
            except ConfigError as error:
                reason, problem = "CreateContainerConfigError", str(error)
            except MountError as error:
                reason, problem = "ContainerCreating", str(error)
            except StartError as error:
                self._context.record_event("Failed", f"Error: {error}", warning=True)
                return self._terminated(128, "StartError", str(error), now())
            self._set({"waiting": {"reason": reason, "message": problem}})
            event = "FailedMount" if reason == "ContainerCreating" else "Failed"
            self._context.record_event(event, problem, warning=True)
            attempts += 1
            await self._sleep(min(BACK_OFF, 0.5 * 2**attempts))
        return 137

    async def _fetch(self) -> None:
        """Download the packages that the container needs. The pod may be stopped in the meantime."""
        image = self._image()
        if major := image.postgresql_major(container_environment(self._context.volumes.sources, self.spec, {})):
            if major in image.lacking_majors:
                raise PackageError(f"the image {image.name} has no PostgreSQL {major}")
            if major not in image.installed:
                await asyncio.to_thread(packages.ensure_postgresql, major, self._context.cache)
        if image.pgbouncer:
            await asyncio.to_thread(ensure_pgbouncer, self._context.cache)

    def _start(self) -> subprocess.Popen[bytes]:
        context = self._context
        if unknown := UNSUPPORTED & self.spec.keys():
            raise ConfigError(f"{', '.join(sorted(unknown))}: localkube does not do this; a real cluster does")
        image = self._image()
        context.volumes.prepare()
        context.volumes.make_root(self.root, image)
        environment = inside.environment(context, self.spec, self.root, image)
        if major := image.postgresql_major(environment):
            # The real image contains all major versions, for upgrades.
            pinned = {one: packages.place_of(one, context.cache) for one in (*packages.MAJORS, *packages.PREVIEWS)}
            for version, installation in {**pinned, **image.installed}.items():
                link_postgresql(self.root, version, installation)
            packages.fetch_later(packages.newer_than(major), context.cache)
        if image.pgbouncer:
            link_program(self.root / "usr/sbin/pgbouncer", ensure_pgbouncer(context.cache))
        context.volumes.share_with_group()
        context.volumes.mount(self.spec, self.root)
        context.record_event("Pulled", f'Container image "{self.spec["image"]}" already present on machine')
        python = context.sandbox.python
        argv = command_line(self.spec, [word.replace("{python}", python) for word in image.command], environment)
        command = resolve(self.root, argv)
        if not shutil.which(command[0], path=environment["PATH"]):
            raise StartError(f'exec: "{command[0]}": executable file not found in $PATH')
        restarts = self._record.restarts + 1 if self._record.id else 0
        self._record = replace(self._record, id=uuid.uuid4().hex, restarts=restarts, started=now())
        environment[processes.MARK] = self._record.id
        self._record.write(self._file)
        context.volumes.make_directory(self._directory())
        self.log().parent.mkdir(exist_ok=True)
        self.log(restarts - 2).unlink(missing_ok=True)
        context.volumes.write(self._last_message(), b"", 0o666)
        context.record_event("Created", f"Created container {self.name}")
        process = context.sandbox.start(Launch(self._prefix(), command, environment, self._directory(), self.log()))
        context.record_event("Started", f"Started container {self.name}")
        return process

    async def _attend(self, shim: int, process: subprocess.Popen[bytes] | None = None) -> int:
        """Probe a running container and wait for its end; returns its exit code."""
        self._shim = shim
        while not self._context.sandbox.program(shim) and processes.is_running(shim):  # noqa: ASYNC110
            await asyncio.sleep(SPAWN_POLL)
        self.adopted.set()
        started = self._record.started
        # An adopted container with a probe keeps its readiness. Without a probe it is ready, even if the previous
        # localkube had not reported that yet.
        if process or "readinessProbe" not in self.spec:
            self.ready = "readinessProbe" not in self.spec
        self._set({"running": {"startedAt": started}})
        probing = asyncio.create_task(self._probe())
        try:
            await processes.ended(shim)
        finally:
            probing.cancel()
        if process:
            process.wait()
        return await self._finish(started)

    async def _finish(self, started: str) -> int:
        await processes.kill_all(self._record.id, self._places())
        self._shim = 0
        code = 137
        with contextlib.suppress(OSError, ValueError):
            code = int(self._prefix().with_suffix(".exit").read_text())
        message = ""
        with contextlib.suppress(OSError):
            message = self._last_message().read_bytes()[:LONGEST_MESSAGE].decode("utf-8", "replace")
            if code and not message and self.spec.get("terminationMessagePolicy") == "FallbackToLogsOnError":
                message = self.log().read_bytes()[-2048:].decode("utf-8", "replace")
        return self._terminated(code, "Error" if code else "Completed", message, started)

    def _terminated(self, code: int, reason: str, message: str, started: str) -> int:
        ended: Object = {"exitCode": code, "reason": reason, "startedAt": started, "finishedAt": now()}
        if message:
            ended["message"] = message
        ended["containerID"] = f"localkube://{self._record.id}"
        failures = 0 if self._stopping.is_set() else self._record.failures + 1
        self._record = replace(self._record, last=ended, started="", failures=failures)
        self._record.id = self._record.id or uuid.uuid4().hex
        self._record.write(self._file)
        self.ready = False
        self._set({"terminated": ended})
        return code

    async def _pause(self) -> None:
        """Kubernetes' crash loop: the first restart is at once, then 10 s, 20 s, … 300 s after the last end."""
        failures = self._record.failures
        pause = 0.0 if failures < 2 else min(BACK_OFF_LIMIT, BACK_OFF * 2 ** (failures - 2))
        if pause:
            message = f"back-off {pause:g}s restarting failed container={self.name}"
            self._set({"waiting": {"reason": "CrashLoopBackOff", "message": message}})
            self._context.record_event("BackOff", "Back-off restarting failed container", warning=True)
        await self._sleep(pause)
        held = asyncio.ensure_future(self._context.may_restart())
        stopped = asyncio.ensure_future(self._stopping.wait())
        try:
            await asyncio.wait({held, stopped}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            held.cancel()
            stopped.cancel()

    async def _sleep(self, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._stopping.wait()

    async def _probe(self) -> None:
        async def ready(good: bool, problem: str) -> None:
            if problem:
                self._context.record_event("Unhealthy", f"Readiness probe failed: {problem}", warning=True)
            if self.ready != good:
                self.ready = good
                self._changed()

        async def alive(good: bool, problem: str) -> None:
            if not good:
                await self._unhealthy(problem)

        target = self._target()
        async with asyncio.TaskGroup() as group:
            for kind, verdict in (("readinessProbe", ready), ("livenessProbe", alive)):
                if probe := self.spec.get(kind):
                    first = kind == "readinessProbe" and not self.ready
                    group.create_task(probes.watch(target, probe, verdict, impatient=first))
            await asyncio.sleep(BACK_OFF_RESET)
            self._record.failures = 0
            self._record.write(self._file)

    async def _unhealthy(self, problem: str) -> None:
        self._context.record_event("Unhealthy", f"Liveness probe failed: {problem}", warning=True)
        self._context.record_event("Killing", f"Container {self.name} failed liveness probe, will be restarted")
        await self._end(float(self._context.volumes.sources.pod["spec"].get("terminationGracePeriodSeconds", 30)))

    def _target(self) -> probes.Target:
        return probes.Target(self._context.address, self.spec, self.command_in)

    def _image(self) -> Image:
        image = self._context.images.find(self.spec.get("image") or "")
        if image is None:
            raise PackageError(self._context.images.refusal(self.spec.get("image") or ""))
        return image

    def _directory(self) -> Path:
        return self.root / str(self.spec.get("workingDir") or "").strip("/")

    def _last_message(self) -> Path:
        """Return the path of the termination message."""
        return self.root / str(self.spec.get("terminationMessagePath") or "/dev/termination-log").strip("/")

    def _prefix(self) -> Path:
        return self._context.directory / ".state" / self._record.id

    def _places(self) -> list[Path]:
        """Directories whose unmarked processes are this container's; in a pod of several that cannot be told."""
        if len(self._context.volumes.sources.pod["spec"]["containers"]) > 1:
            return []
        with contextlib.suppress(MountError):
            return [self._context.directory, *self._context.volumes.claims()]
        return [self._context.directory]

    def _set(self, state: Object) -> None:
        if state != self.state:
            self.state = state
            self._changed()
