"""Submits and monitors the jobs that pods run for an operation (:mod:`pgjobs`)."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, TypeVar

from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.reports.jobs import job_report
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.steps import PodStep
from pgjobs import HEARTBEAT, UPGRADE, Report

ACKNOWLEDGED_WITHIN, SILENT_FOR = timedelta(seconds=30), timedelta(seconds=3 * HEARTBEAT)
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


def is_silent(cluster: Cluster, report: Report | None, begun: OperationStep | None = None) -> bool:
    """True if the request must be submitted again, which does not affect a running job. ``begun`` submitted it."""
    if report is None:
        return begun is None or begun.age(cluster.now) > ACKNOWLEDGED_WITHIN
    if report.at:
        return cluster.now - datetime.fromisoformat(report.at) > SILENT_FOR
    return begun is not None and begun.age(cluster.now) > SILENT_FOR


def is_logical(operation: PostgresOperation) -> bool:
    """True if the upgrade uses logical replication."""
    return operation.spec.arguments.get("strategy") == "logical"


def only_checks(operation: PostgresOperation) -> bool:
    return operation.spec.arguments.get("check") == "true"


def is_paused(cluster: Cluster) -> bool:
    patroni = cluster.observed.patroni
    return not isinstance(patroni, Unknown) and patroni.paused
