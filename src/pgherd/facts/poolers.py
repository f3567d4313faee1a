"""Connection poolers as they run: what their Deployments count, and why their pods do not run."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from pgherd.facts.pods import Pod, troubles
from pgherd.facts.workloads import Deployment

LABEL = "connection-pooler"
"""On the pods of a pooler: its name (spec objects 1.2)."""

SIDECAR = "connection-pooler"
"""Name of the container with PgBouncer, in a pod of its own and as a sidecar."""

GATE, GATE_BESIDE_PATRONI = 8008, 8009
"""Ports of the gate that pauses the primary's pooler, in a pooler pod and in a database pod."""

_ARRIVED = ("NewReplicaSetAvailable", "ProgressDeadlineExceeded")
"""Reasons of a Deployment's condition ``Progressing`` that end a rollout."""


@dataclass(frozen=True)
class RunningPooler:
    """An existing pooler. ``starting`` is true during the first rollout of its current template."""

    name: str
    desired: int
    ready: int
    starting: bool = False
    trouble: str = ""

    @property
    def problem(self) -> str:
        """Description of the problem; empty if the pooler is healthy or starting normally."""
        if self.ready >= self.desired or (self.starting and not self.trouble):
            return ""
        reason = f" ({self.trouble})" if self.trouble else ""
        return f"connection pooler {self.name}: {self.ready} of {self.desired} pods are ready{reason}"


def running_poolers(deployments: Iterable[Deployment], pods: Iterable[Pod]) -> tuple[RunningPooler, ...]:
    """Return the poolers among a cluster's Deployments, by name. ``pods`` are all pods of the cluster."""
    everything = tuple(pods)
    poolers = []
    for deployment in sorted(deployments, key=lambda deployment: deployment.metadata.name):
        name = deployment.metadata.name
        if LABEL not in deployment.spec.selector.match_labels:
            continue
        own = [pod for pod in everything if pod.metadata.labels.get(LABEL) == name and not pod.metadata.deleting]
        sentences = dict.fromkeys(text for pod in own for text in troubles(pod))
        poolers.append(
            RunningPooler(
                name=name,
                desired=deployment.spec.replicas,
                ready=deployment.status.ready_replicas,
                starting=_is_starting(deployment),
                trouble="; ".join(sentences),
            )
        )
    return tuple(poolers)


def _is_starting(deployment: Deployment) -> bool:
    status = deployment.status
    progress = next((condition.reason for condition in status.conditions if condition.type == "Progressing"), "")
    return status.observed_generation < deployment.metadata.generation or progress not in _ARRIVED
