"""The lifecycle and status of one pod.

The status is written immediately on every change, because the operator acts on terminated containers. The object is
deleted only after the last process has exited. A new pod with the same name waits for that, so two pods never share a
claim.
"""

from __future__ import annotations

import asyncio
import contextlib
import shutil
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from localkube.api import Api, Object, Status
from localkube.controllers.recorder import Recorder, now
from localkube.node.addresses import Addresses
from localkube.node.container import Container
from localkube.node.environment import Sources
from localkube.node.images import Images
from localkube.node.inside import PodContext
from localkube.node.installation import PackageError
from localkube.node.sandbox import Sandbox
from localkube.node.volumes import MountError, Volumes


class Access(Protocol):
    """The API server's URL, tokens and fault rules, as the node needs them."""

    @property
    def server(self) -> dict[str, str]:
        """The ``cluster`` entry of a kubeconfig."""
        ...

    def service_account_token(self, namespace: str, name: str, pod: str) -> str: ...

    def restart_held(self, namespace: str, pod: str) -> bool:
        """True if an injected fault blocks container restarts in this pod."""
        ...


@dataclass(frozen=True)
class Machine:
    """Node resources shared by all pods. ``may_restart(namespace, name)`` waits while a fault blocks restarts."""

    name: str
    home: Path
    cache: Path
    images: Images
    sandbox: Sandbox
    addresses: Addresses
    api: Api
    access: Access
    recorder: Recorder
    may_restart: Callable[[str, str], Awaitable[None]]

    def pod_directory(self, uid: str) -> Path:
        """Return the pod's directory. It is short because PostgreSQL's socket path is limited to 107 bytes."""
        return self.home / "pods" / uid[:8]


class Pod:
    def __init__(self, machine: Machine, obj: Object) -> None:
        self._machine = machine
        meta, spec = obj["metadata"], obj["spec"]
        self.namespace, self.name, self.uid = meta["namespace"], meta["name"], meta["uid"]
        self.address = machine.addresses.take(self.uid)
        self._directory = machine.pod_directory(self.uid)
        self._sources = Sources(machine.api, obj)
        self._volumes = Volumes(machine.home, self._directory, self._sources, machine.sandbox, self._token(spec))
        self._leaving = asyncio.Event()
        self._vanished = asyncio.Event()
        context = self._pod_context()
        status = obj.get("status") or {}
        told = [*(status.get("initContainerStatuses") or []), *(status.get("containerStatuses") or [])]
        before = {container["name"]: container for container in told}

        def contained(kind: str) -> list[Container]:
            return [Container(context, c, before.get(c["name"], {}), self._write_status) for c in spec.get(kind) or []]

        self._initial, self._containers = contained("initContainers"), contained("containers")
        self._policy = spec.get("restartPolicy") or "Always"
        conditions = {c["type"]: c["status"] for c in status.get("conditions") or []}
        self._initialized = not self._initial or conditions.get("Initialized") == "True"
        self._over = self._stopped = False
        self.update(obj)

    def container(self, name: str) -> Container:
        return next(c for c in [*self._initial, *self._containers] if c.name == name)

    @property
    def running_containers(self) -> list[Container]:
        return [c for c in [*self._initial, *self._containers] if c.running]

    def update(self, obj: Object) -> None:
        """Record the latest version of the pod object."""
        obj.setdefault("status", {}).update(podIP=self.address, hostIP="127.0.0.1")
        self._sources.pod = obj
        if obj["metadata"].get("deletionTimestamp"):
            self._leaving.set()
        self._resize(obj["spec"]["containers"])

    def _resize(self, specs: Sequence[Object]) -> None:
        """Accept new resources at once, because nothing enforces them."""
        changed = [(c, spec) for c, spec in zip(self._containers, specs, strict=True) if _differ(c.spec, spec)]
        for container, spec in changed:
            container.spec = {**container.spec, "resources": spec.get("resources") or {}}
        if changed:
            self._write_status()

    def vanish(self) -> None:
        """Kill all containers immediately, because the object no longer exists."""
        self._vanished.set()
        self._leaving.set()

    def refresh_volumes(self) -> None:
        """A Secret, a ConfigMap or the pod's own labels have changed."""
        if self.running_containers:
            with contextlib.suppress(MountError, PackageError):
                self._volumes.prepare()

    async def run(self, predecessor: Awaitable[None] | None) -> None:
        """Until the pod is gone; ``predecessor`` is the end of an earlier pod of the same name."""
        if predecessor:
            await predecessor
        phase = self._sources.pod["status"].get("phase")
        life = None if phase in ("Succeeded", "Failed") else asyncio.create_task(self._live())
        try:
            await self._leaving.wait()
            await self.stop(float(self._sources.pod["metadata"].get("deletionGracePeriodSeconds") or 0))
            if life:
                await asyncio.wait({life})
        finally:
            if life:
                life.cancel()
        self._write_status()
        await asyncio.to_thread(shutil.rmtree, self._directory, ignore_errors=True)
        with contextlib.suppress(Status):
            self._machine.api.delete("pods", self.namespace, self.name, uid=self.uid, grace=0)
        self._machine.addresses.release_owner(self.uid)

    async def stop(self, grace: float) -> None:
        """Stop all containers without restarting them. The object stays."""
        for container in self.running_containers:
            self._event("Killing", f"Stopping container {container.name}")
        containers = [*self._initial, *self._containers]
        self._stopped = True
        async with asyncio.TaskGroup() as group:
            escalation = group.create_task(self._kill_when_vanished(containers))
            await asyncio.gather(*(container.stop(grace) for container in containers))
            escalation.cancel()

    async def _kill_when_vanished(self, containers: Sequence[Container]) -> None:
        await self._vanished.wait()
        await asyncio.gather(*(container.kill() for container in containers))

    async def _live(self) -> None:
        self._directory.mkdir(parents=True, exist_ok=True)
        self._write_status()
        for container in self._initial:
            if await container.run(lambda code: bool(code) and self._policy != "Never"):
                self._over = not self._stopped
                return self._write_status()
        self._initialized = True
        await asyncio.gather(*(container.run(self._again) for container in self._containers))
        self._over = not self._stopped
        return self._write_status()

    def _again(self, code: int) -> bool:
        return self._policy == "Always" or (self._policy == "OnFailure" and code != 0)

    def _phase(self) -> str:
        if self._over:
            codes = [(c.state.get("terminated") or {}).get("exitCode", 1) for c in self._containers]
            return "Failed" if any(codes) else "Succeeded"
        begun = self._initialized and any("waiting" not in c.state or c.restarts for c in self._containers)
        return "Running" if begun else "Pending"

    def _write_status(self) -> None:
        if self._vanished.is_set():
            return
        status: Object = {
            "phase": self._phase(),
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "hostIP": "127.0.0.1",
            "hostIPs": [{"ip": "127.0.0.1"}],
            "startTime": self._sources.pod["status"].get("startTime") or now(),
            "conditions": self._conditions(),
            "containerStatuses": [container.status() for container in self._containers],
        }
        if self._initial:
            status["initContainerStatuses"] = [container.status() for container in self._initial]
        patch = {"metadata": {"uid": self.uid}, "status": status}
        with contextlib.suppress(Status):
            self.update(self._machine.api.patch("pods", self.namespace, self.name, patch, subresource="status"))

    def _conditions(self) -> list[Object]:
        """A time changes only with the status."""
        before = {c["type"]: c for c in self._sources.pod["status"].get("conditions") or []}
        ready = all(container.ready for container in self._containers) and not self._over
        unready = [container.name for container in self._containers if not container.ready]
        why = {"reason": "ContainersNotReady", "message": f"containers with unready status: [{' '.join(unready)}]"}
        computed: list[tuple[str, bool, Object]] = [
            ("PodScheduled", True, {}),
            ("Initialized", self._initialized, {}),
            ("ContainersReady", ready, {} if ready else why),
            ("Ready", ready, {} if ready else why),
        ]
        conditions = []
        for kind, holds, reason in computed:
            text = str(holds)
            old = before.pop(kind, {})
            since = old["lastTransitionTime"] if old.get("status") == text else now()
            conditions.append({"type": kind, "status": text, "lastTransitionTime": since, **reason})
        return [*conditions, *before.values()]

    def _pod_context(self) -> PodContext:
        machine = self._machine
        return PodContext(
            directory=self._directory,
            cache=machine.cache,
            images=machine.images,
            sandbox=machine.sandbox,
            volumes=self._volumes,
            address=self.address,
            api_server=machine.access.server,
            record_event=self._event,
            may_restart=lambda: machine.may_restart(self.namespace, self.name),
        )

    def _event(self, reason: str, message: str, *, warning: bool = False) -> None:
        self._machine.recorder.record(self._sources.pod, reason, message, warning=warning)

    def _token(self, spec: Object) -> str:
        if spec.get("automountServiceAccountToken") is False:
            return ""
        account = spec.get("serviceAccountName") or "default"
        return self._machine.access.service_account_token(self.namespace, account, self.name)


def _differ(before: Object, after: Object) -> bool:
    return (before.get("resources") or {}) != (after.get("resources") or {})
