"""Submits and monitors the jobs that pods run for an operation (:mod:`pgjobs`)."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any, TypeVar

from pgherd.facts.instances import Instance
from pgherd.facts.jobs import job_report
from pgherd.facts.members import PatroniCluster
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.progress import Progress, failed, running
from pgherd.plan.operations.steps import PodStep
from pgherd.plan.steps import PatchDynamicConfiguration, Step
from pgjobs import HEARTBEAT, UPGRADE, Phase, Report

ACKNOWLEDGED_WITHIN, SILENT_FOR = timedelta(seconds=30), timedelta(seconds=3 * HEARTBEAT)
ASKED_AGAIN_AFTER = timedelta(minutes=10)
"""Replaces :data:`SILENT_FOR` for the upgrades and restores of released pods, which have no heartbeat."""
S = TypeVar("S", bound=PodStep)


def job_id(operation: PostgresOperation, part: str = "") -> str:
    """Return the id of the operation's job. It has the uid, because a pod's report outlives a name that is reused."""
    return f"{operation.metadata.name}{part}/{operation.metadata.uid}"


def step_in(member: Instance, operation: PostgresOperation, kind: type[S], **fields: Any) -> S:
    """Return a step that runs in the member's pod."""
    fields = {"reason": operation.reason, "namespace": operation.metadata.namespace, **fields}
    return kind(member=member.name, uid=member.uid, **fields)


def report_on(
    cluster: Cluster, operation: PostgresOperation, begun: OperationStep, *, check: bool = False, kind: str = UPGRADE
) -> Report | None:
    """Return the report of the member that the step ``begun`` has recorded."""
    member = next((one for one in cluster.observed.instances if one.name == begun.before.get("member")), None)
    return job_report(member.annotations, kind, job_id(operation), check=check) if member is not None else None


def is_preparing(report: Report | None) -> bool:
    return report is None or report.phase is Phase.CHECK


def is_silent(cluster: Cluster, report: Report | None, begun: OperationStep | None = None) -> bool:
    """True if the request must be submitted again, which does not affect a running job. ``begun`` submitted it."""
    if report is None:
        return begun is None or begun.age(cluster.now) > ACKNOWLEDGED_WITHIN
    patience = ASKED_AGAIN_AFTER if report.goal is None and begun is not None else SILENT_FOR
    if report.at:
        return cluster.now - datetime.fromisoformat(report.at) > patience
    return begun is not None and begun.age(cluster.now) > patience


def await_preparation(
    cluster: Cluster, begun: OperationStep, report: Report | None, start: Callable[[Instance], Step], message: str
) -> Progress | None:
    """Wait for the leader's job, and submit it again if it is silent. Fail if another member leads by now.

    Return None once the job is ready or has gone further. ``message`` is shown until the first report.
    """
    leader, member = cluster.observed.leader, begun.before.get("member", "")
    leader = leader if leader is not None and leader.is_healthy else None
    is_harmless = report is None or report.phase in (Phase.CHECK, Phase.READY)
    if is_harmless and leader is not None and leader.name != member and begun.age(cluster.now) > ACKNOWLEDGED_WITHIN:
        return failed(f"{member} is no longer the leader; nothing has changed")
    if not is_preparing(report):
        return None
    again = (
        [start(leader)] if leader is not None and leader.name == member and is_silent(cluster, report, begun) else []
    )
    return running((report.message if report else "") or message, None, *again)


def is_lost(cluster: Cluster, begun: OperationStep, switching: OperationStep) -> bool:
    """True if the job's pod is long gone, and Patroni is still paused or has elected another leader after a resume."""
    patroni, leader, member = cluster.observed.patroni, cluster.observed.leader, begun.before.get("member")
    if switching.age(cluster.now) <= ASKED_AGAIN_AFTER:
        return False
    # Kubernetes reports a pod on an unreachable node as running forever.
    present = {instance.name for instance in cluster.observed.instances if instance.running and not instance.lost}
    led_by_another = leader is not None and leader.is_healthy
    return isinstance(patroni, PatroniCluster) and (patroni.paused or led_by_another) and member not in present


def end_pause(cluster: Cluster, operation: PostgresOperation) -> PatchDynamicConfiguration:
    """Resume Patroni so that it promotes another member. The others have every committed row in the old data."""
    return PatchDynamicConfiguration(
        reason=f"the member that ran PostgresOperation {operation.metadata.name} is gone",
        cluster=cluster.observed.key.name,
        patch={"pause": None},
        addresses=tuple(instance.address for instance in cluster.observed.instances if instance.running),
    )


def only_checks(operation: PostgresOperation) -> bool:
    return operation.spec.arguments.get("check") == "true"


def is_paused(cluster: Cluster) -> bool:
    patroni = cluster.observed.patroni
    return not isinstance(patroni, Unknown) and patroni.paused
