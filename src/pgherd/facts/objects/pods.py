"""Views of pods and containers, and the reasons why they do not run."""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec
from msgspec.structs import force_setattr

from pgherd.facts.objects.view import EMPTY, Condition, Part, View
from pgherd.facts.store import Store, store_in
from pgjobs import wal_volume


class Running(Part, frozen=True, kw_only=True):
    """``state.running``; ``started_at`` by the node's clock."""

    started_at: str | None = None


class Waiting(Part, frozen=True, kw_only=True):
    """``state.waiting``: ``reason`` such as ``ImagePullBackOff``."""

    reason: str = ""
    message: str = ""


class Terminated(Part, frozen=True, kw_only=True):
    """``state.terminated``: the last process of the container has ended; ``finished_at`` by the node's clock."""

    exit_code: int = 0
    finished_at: str | None = None
    reason: str = ""
    message: str = ""


class ContainerState(Part, frozen=True, kw_only=True):
    """Exactly one of the three is set."""

    running: Running | None = None
    waiting: Waiting | None = None
    terminated: Terminated | None = None


class Resources(Part, frozen=True, kw_only=True):
    """Quantities by resource name."""

    requests: dict[str, str | int | float] = {}
    limits: dict[str, str | int | float] = {}


class ContainerStatus(Part, frozen=True, kw_only=True):
    """A restart that no event showed still changes ``restart_count``, and so wakes the cluster."""

    name: str = ""
    ready: bool = False
    restart_count: int = 0
    image: str = ""
    state: ContainerState = ContainerState()
    last_state: ContainerState = ContainerState()
    """Final state of the previous container."""
    resources: Resources | None = None
    """The amounts in effect. None if the node cannot resize containers in place."""


_KEPT = {
    "AWS_ROLE_ARN": "aws_role",
    "PGVERSION": "version",
    "SPILO_CONFIGURATION": "configuration",
    "PGHERD_EXTENSIONS": "extensions",
    wal_volume.VARIABLE: "wal_stage",
}
"""Variable → field of :class:`Container`."""


class Container(Part, frozen=True, kw_only=True):
    """A container as specified, which may differ from the running one. ``env`` is reduced to the fields after it."""

    name: str = ""
    image: str = ""
    resources: Resources = Resources()
    env: msgspec.Raw = EMPTY
    version: str = ""
    configuration: str = ""
    extensions: str = ""
    aws_role: str = ""
    wal_stage: str = ""
    store: Store | None = None

    def __post_init__(self) -> None:
        env = bytes(self.env)
        if any(b'"%s"' % name.encode() in env for name in _KEPT):
            variables = {variable.get("name", ""): variable.get("value", "") for variable in msgspec.json.decode(env)}
            for name in _KEPT.keys() & variables.keys():
                force_setattr(self, _KEPT[name], variables[name])
            force_setattr(self, "store", store_in(variables))
        force_setattr(self, "env", EMPTY)


class SecretVolume(Part, frozen=True, kw_only=True):
    """``secret`` of a volume."""

    secret_name: str = ""


class ImageVolume(Part, frozen=True, kw_only=True):
    """``image`` of a volume: only its presence matters."""


class Volume(Part, frozen=True, kw_only=True):
    """A pod volume. Only Secret and image sources are decoded."""

    name: str = ""
    image: ImageVolume | None = None
    secret: SecretVolume | None = None


class Toleration(Part, frozen=True, kw_only=True):
    """An empty field matches every taint."""

    key: str = ""
    effect: str = ""


class PodSpec(Part, frozen=True, kw_only=True):
    """Placement, images and mounted Secrets."""

    node_name: str = ""
    scheduler_name: str = ""
    tolerations: tuple[Toleration, ...] = ()
    volumes: tuple[Volume, ...] = ()
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()


class PodStatus(Part, frozen=True, kw_only=True):
    """``phase`` is Pending, Running, Succeeded, Failed or Unknown."""

    phase: str = ""
    reason: str = ""
    message: str = ""
    pod_ip: str = msgspec.field(default="", name="podIP")
    start_time: str | None = None
    conditions: tuple[Condition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()


class Pod(View, frozen=True, kw_only=True):
    """A pod: where it is, what runs in it, since when."""

    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def ready(self) -> bool:
        """Condition ``Ready`` is true."""
        return any(entry.type == "Ready" and entry.status == "True" for entry in self.status.conditions)

    def mounts(self, secret: str) -> bool:
        """True if the files of this Secret are in the pod."""
        return any(volume.secret is not None and volume.secret.secret_name == secret for volume in self.spec.volumes)

    def container(self, name: str) -> ContainerStatus | None:
        """Status of one container, ``None`` before the node has reported it."""
        return next((entry for entry in self.status.container_statuses if entry.name == name), None)


_DELAY = re.compile(r"(?i)\b(back-off) (?:\d+(?:\.\d+)?(?:h|ms|m|s))+(?= )")
"""Matches the kubelet's back-off delay. It is removed so that the status does not change with every retry."""


def troubles(pod: Pod) -> Iterator[str]:
    """Reason why containers do not run, and why an unscheduled pod is not placed."""
    for status in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        if text := _trouble(status):
            yield f"container {status.name}: {text}"
    if pod.status.phase == "Pending":
        for condition in pod.status.conditions:
            if condition.type == "PodScheduled" and condition.status == "False":
                yield f"not scheduled: {condition.message or condition.reason}"


def has_container_error(pod: Pod) -> bool:
    """True if one of the pod's :func:`troubles` is an error, and not a wait for a node."""
    return any(map(_trouble, (*pod.status.init_container_statuses, *pod.status.container_statuses)))


def _exit_message(status: ContainerStatus) -> str:
    """Return the termination message of a container in CrashLoopBackOff."""
    ended, waiting = status.last_state.terminated, status.state.waiting
    is_restarted = waiting is not None and waiting.reason == "CrashLoopBackOff"
    return " ".join(ended.message.split()) if is_restarted and ended is not None else ""


def _trouble(status: ContainerStatus) -> str:
    waiting, terminated = status.state.waiting, status.state.terminated
    if waiting is not None and (waiting.message or waiting.reason not in ("ContainerCreating", "PodInitializing")):
        message = _exit_message(status) or _DELAY.sub(r"\1", waiting.message)
        return f"{waiting.reason}: {message}" if message else waiting.reason
    if terminated is not None and terminated.exit_code:
        message = " ".join(terminated.message.split())
        return f"ended with exit code {terminated.exit_code}{f': {message}' if message else ''}"
    return ""
