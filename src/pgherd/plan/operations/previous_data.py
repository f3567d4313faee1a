"""Reports and deletes the data directories that members keep from before an upgrade or a restore."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.instances import Instance
from pgherd.facts.operations import PostgresOperation
from pgherd.facts.upgrades import PreviousData, keeps_unique_rows, previous_data
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import step_in
from pgherd.plan.operations.steps import DeletePreviousData
from pgjobs import DELETE_PREVIOUS_DATA, Goal, Request
from pgjobs.cutover import CutoverArguments

EXPIRED = "expired"
"""Argument of the ``Confirm`` operation that the operator creates. Such an operation never deletes unique rows."""


def rollback_hint(cluster: Cluster) -> str:
    """Describe how an upgrade can be rolled back."""
    for instance in cluster.observed.instances:
        if (previous := previous_data(instance)) is not None:
            return (
                f"{instance.name} keeps the data of PostgreSQL {previous.version}: pgherd upgrade "
                f"{cluster.observed.key.name} --back rolls back to it, --confirm deletes it"
            )
    return "no member keeps the previous data, so a rollback requires a restore from the archive"


def kept_already(cluster: Cluster, command: str, *, unique_only: bool = False) -> str:
    """Return a message if a member keeps previous data, naming the ``command`` that resolves it; otherwise empty.

    ``unique_only`` ignores data that has no rows that the current data lacks.
    """
    for instance in cluster.observed.instances:
        if keeps_unique_rows(cluster.observed, instance) if unique_only else previous_data(instance) is not None:
            fix = f"pgherd {command} {cluster.observed.key.name} --confirm, or --back"
            return f"{instance.name} keeps previous data. To fix: {fix}"
    return ""


def delete_previous_data(cluster: Cluster, operation: PostgresOperation) -> Iterator[DeletePreviousData]:
    """Delete the previous data on all running members."""
    for instance in cluster.observed.instances:
        if instance.running and (previous := previous_data(instance)) is not None:
            request = Request.of(DELETE_PREVIOUS_DATA, CutoverArguments(version=previous.version), goal=Goal.SWITCH)
            yield step_in(instance, operation, DeletePreviousData, request=request)


def member_with_previous_data(cluster: Cluster) -> tuple[Instance, PreviousData] | None:
    pairs = ((instance, previous_data(instance)) for instance in cluster.observed.instances)
    kept = [(instance, previous) for instance, previous in pairs if previous is not None]
    return min(kept, key=lambda pair: (pair[1].spare == "true", bool(pair[1].awaits)), default=None)
