"""Starts and monitors the job that a pod runs for an upgrade or an in-place restore."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.upgrades import UpgradeReport, upgrade_report
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.cutover import is_logical
from pgherd.plan.operations.steps import StartUpgrade
from pgherd.plan.steps import PatchDynamicConfiguration, Step

FIRST_CHECK, FIRST = "check before the former data go", "-first"
CHECK, UPGRADE, MEMBERS = "check", "upgrade the primary", "members follow"
CHECKING = "running preflight checks"
ACKNOWLEDGED_WITHIN = timedelta(seconds=30)
"""The request is repeated if the member has not acknowledged it within this time."""
ASKED_AGAIN_AFTER = timedelta(minutes=10)
"""The request is also repeated after this long without a new report. That does not affect a running job."""


def start(cluster: Cluster, operation: PostgresOperation, leader: Instance) -> StartUpgrade:
    """Return the step that starts the job. Without a target version, the job is a point-in-time restore."""
    arguments = operation.spec.arguments
    return StartUpgrade(
        reason=f"requested by PostgresOperation {operation.metadata.name.removesuffix(FIRST)}",
        namespace=cluster.observed.key.namespace,
        member=leader.name,
        uid=leader.uid,
        target=arguments.get("to") or leader.server_version,
        target_time=arguments.get("at", ""),
        members=len(cluster.observed.instances),
        operation=operation.metadata.name,
        only_check=only_checks(operation),
        rollback=arguments.get("wayBack") != "false",
        logical=is_logical(operation),
    )


def report_on(cluster: Cluster, operation: PostgresOperation) -> UpgradeReport | None:
    reports = (upgrade_report(instance, operation.metadata.name) for instance in cluster.observed.instances)
    return next(filter(None, reports), None)


def said(report: UpgradeReport | None) -> str:
    return report.message if report is not None else ""


def asked_again(cluster: Cluster, operation: PostgresOperation, begun: OperationStep) -> Iterator[Step]:
    """Repeat the request if the member has not acknowledged it or has stopped reporting."""
    leader, report = cluster.observed.leader, report_on(cluster, operation)
    patience = ACKNOWLEDGED_WITHIN if report is None else ASKED_AGAIN_AFTER
    if (
        silence(cluster, begun, report) > patience
        and leader is not None
        and leader.is_healthy
        and leader.name == begun.before.get("member")
    ):
        yield start(cluster, operation, leader)


def silence(cluster: Cluster, begun: OperationStep, report: UpgradeReport | None) -> timedelta:
    """Time since the member reported last, or since it was asked."""
    said_at = datetime.fromisoformat(report.at) if report is not None and report.at else None
    return cluster.now - said_at if said_at else begun.age(cluster.now)


def is_lost(cluster: Cluster, operation: PostgresOperation, first: str = CHECK) -> bool:
    """True if the job's pod is gone, and Patroni is still paused or has elected another leader after a resume.

    ``first`` is the operation step that recorded the pod.
    """
    patroni, leader, begun = cluster.observed.patroni, cluster.observed.leader, operation.step(first)
    member = begun.before.get("member") if begun is not None else ""
    # Kubernetes reports a pod on an unreachable node as running forever.
    running = {instance.name for instance in cluster.observed.instances if instance.running and not instance.lost}
    led_by_another = leader is not None and leader.is_healthy
    return isinstance(patroni, PatroniCluster) and (patroni.paused or led_by_another) and member not in running


def lost_the_lead(cluster: Cluster, begun: OperationStep) -> str:
    """Return an error if the member that runs the job is no longer the leader; otherwise empty."""
    leader, member = cluster.observed.leader, begun.before.get("member", "")
    if (
        leader is None
        or not leader.is_healthy
        or leader.name == member
        or begun.age(cluster.now) <= ACKNOWLEDGED_WITHIN
    ):
        return ""
    return f"{member} is no longer the leader; nothing has changed"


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
