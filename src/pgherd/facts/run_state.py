"""Whether a cluster is stopped, or on its way there or back. Hibernation and zero members are the same stop."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum, auto

from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.facts.volumes.member_volumes import MemberVolumes


class RunState(Enum):
    STOPPING = auto()
    """The manifest wants no members, but one may still run."""
    STOPPED = auto()
    STARTING = auto()
    """The manifest wants members, and none has led since the cluster had none."""
    RUNNING = auto()
    """Anything else, including a cluster that has failed."""

    @property
    def wants_members(self) -> bool:
        return self in (RunState.STARTING, RunState.RUNNING)


def run_state(
    statefulset: StatefulSet | None, pods: Iterable[Pod], volumes: MemberVolumes, *, wants_members: bool
) -> RunState:
    """Return the state of any cluster. ``pods`` are those of its members."""
    may_run = has_members(statefulset, pods)
    if not wants_members:
        return RunState.STOPPING if may_run else RunState.STOPPED
    return RunState.RUNNING if may_run and not volumes.await_leader else RunState.STARTING


def has_members(statefulset: StatefulSet | None, pods: Iterable[Pod]) -> bool:
    """True if a member's pod exists, or Kubernetes is about to create one."""
    return any(True for _ in pods) or (statefulset is not None and statefulset.spec.replicas > 0)


def needs_start(statefulset: StatefulSet | None, pods: Iterable[Pod]) -> bool:
    """True if only the operator can bring a member back. A deleted StatefulSet may have left its pods running."""
    return all(pod.metadata.deleting for pod in pods) if statefulset is None else not statefulset.spec.replicas
