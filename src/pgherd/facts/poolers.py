"""Connection poolers as they run: what their Deployments count, and why their pods do not run."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from pgherd.facts.objects.pods import Pod, has_container_error, troubles
from pgherd.facts.objects.workloads import Deployment
from pgherd.facts.refusals import quote

LABEL = "connection-pooler"
"""On the pods of a pooler: its name (spec objects 1.2)."""

SIDECAR = "connection-pooler"
"""Name of the container with PgBouncer, in a pod of its own and as a sidecar."""

GATE, GATE_BESIDE_PATRONI = 8008, 8009
"""Ports of the gate of PgBouncer: in a pooler pod, and for the primary's pooler in a database pod."""

UNREACHABLE, ERROR = "Server-Unreachable-Seconds", "PgBouncer-Error"
"""Headers in the answers of a gate."""

_SIDECARS = {SIDECAR: ("-pooler", GATE_BESIDE_PATRONI), f"{SIDECAR}-repl": ("-pooler-repl", GATE_BESIDE_PATRONI + 1)}
"""Container → end of the pooler's name, and port of its gate."""

COMPLETE, LATE = "NewReplicaSetAvailable", "ProgressDeadlineExceeded"
"""Reasons of a Deployment's condition ``Progressing`` that end a rollout."""


@dataclass(frozen=True)
class RunningPooler:
    """An existing pooler.

    ``starting`` is true during the first rollout of its current template. ``late`` is true if that has missed the
    Deployment's deadline. ``rolling`` is true while old pods remain or new ones have not become ready.
    """

    name: str
    desired: int
    ready: int
    starting: bool = False
    trouble: str = ""
    rolling: bool = False
    late: bool = False
    has_container_error: bool = False
    is_refused: bool = False
    """True if ``trouble`` is the reason why Kubernetes creates no pod."""

    @property
    def problem(self) -> str:
        """Description of the problem; empty if the pooler is healthy or starting normally."""
        if self.starting and not self.trouble:
            return ""
        reason = f" ({self.trouble})" if self.trouble else ""
        if self.ready >= self.desired:
            is_stuck = self.rolling and (self.trouble or self.late)
            return f"connection pooler {self.name}: its new pods do not become ready{reason}" if is_stuck else ""
        return f"connection pooler {self.name}: {self.ready} of {self.desired} pods are ready{reason}"


@dataclass(frozen=True)
class Gate:
    """The HTTP endpoint of one PgBouncer container (:mod:`pgherd_pooler.gate`), which other images lack.

    ``settings`` are the variables that it can change, if it was asked for them. ``unreachable_for`` is the number of
    seconds for which the pod has not reached its server. ``error`` is the cause if only PgBouncer fails, and the pod
    reaches the server.
    """

    pooler: str
    pod: str
    address: str
    port: int
    ready: bool = True
    terminating: bool = False
    settings: Mapping[str, str] = field(default_factory=dict)
    unreachable_for: int = 0
    error: str = ""
    closes_idle_connections: bool = True

    @property
    def url(self) -> str:
        return f"http://[{self.address}]:{self.port}" if ":" in self.address else f"http://{self.address}:{self.port}"

    @property
    def is_sidecar(self) -> bool:
        return self.port != GATE


def gates_of(cluster: str, pods: Iterable[Pod]) -> Iterator[Gate]:
    """Yield a gate for each PgBouncer container in the cluster's pods that has an address."""
    for pod in pods:
        pooler = pod.metadata.labels.get(LABEL)
        for container in pod.spec.containers if pod.status.pod_ip else ():
            if container.name in _SIDECARS:
                suffix, port = _SIDECARS[container.name]
                status = pod.container(container.name)
                yield Gate(
                    pooler=pooler or f"{cluster}{suffix}",
                    pod=pod.metadata.name,
                    address=pod.status.pod_ip,
                    port=GATE if pooler else port,
                    ready=status is not None and status.ready,
                    terminating=pod.metadata.deleting,
                )


def running_poolers(deployments: Iterable[Deployment], pods: Iterable[Pod]) -> tuple[RunningPooler, ...]:
    """Return the poolers among a cluster's Deployments, by name. ``pods`` are all pods of the cluster."""
    everything = tuple(pods)
    poolers = []
    for deployment in sorted(deployments, key=lambda deployment: deployment.metadata.name):
        name = deployment.metadata.name
        if LABEL not in deployment.spec.selector.match_labels:
            continue
        own = [pod for pod in everything if pod.metadata.labels.get(LABEL) == name and not pod.metadata.deleting]
        of_pods = dict.fromkeys(text for pod in own for text in troubles(pod))
        refusals = [] if of_pods else list(_refusals(deployment))
        progress = _progress(deployment)
        poolers.append(
            RunningPooler(
                name=name,
                desired=deployment.spec.replicas,
                ready=deployment.status.ready_replicas,
                starting=progress not in (COMPLETE, LATE),
                trouble="; ".join(of_pods or refusals),
                rolling=_is_rolling(deployment, progress),
                late=progress == LATE,
                has_container_error=any(map(has_container_error, own)),
                is_refused=bool(refusals),
            )
        )
    return tuple(poolers)


def _refusals(deployment: Deployment) -> list[str]:
    failures = (one for one in deployment.status.conditions if (one.type, one.status) == ("ReplicaFailure", "True"))
    return [quote("a pooler pod", failure.message) for failure in failures if failure.reason == "FailedCreate"]


def _progress(deployment: Deployment) -> str:
    """Return the reason of the condition ``Progressing``; empty if that describes an earlier generation."""
    status = deployment.status
    if status.observed_generation < deployment.metadata.generation:
        return ""
    return next((condition.reason for condition in status.conditions if condition.type == "Progressing"), "")


def _is_rolling(deployment: Deployment, progress: str) -> bool:
    """The counts come first, because the condition also waits for ``minReadySeconds`` after the last pod."""
    status = deployment.status
    if status.observed_generation < deployment.metadata.generation or status.replicas > status.updated_replicas:
        return True
    return progress != COMPLETE and status.ready_replicas < deployment.spec.replicas
