"""``Confirm``: the members delete the previous data, which ends the option of a rollback."""

from __future__ import annotations

from pgherd.api.operation import Phase
from pgherd.facts.operations import PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.previous_data import EXPIRED, delete_previous_data, kept_already, member_with_previous_data
from pgherd.plan.operations.progress import Progress, failed, pending, succeeded
from pgherd.plan.stranded import describe_stranded


def confirm(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Delete the previous data."""
    kept = member_with_previous_data(cluster)
    if kept is None:
        return succeeded("no previous data remains")
    if stranded := describe_stranded(cluster.observed):
        return failed(f"the previous data may be the last copy: {stranded}")
    if operation.spec.arguments.get(EXPIRED) and (unique := kept_already(cluster, "upgrade", unique_only=True)):
        return failed(unique)
    steps = tuple(delete_previous_data(cluster, operation))
    if not steps:
        return pending(f"{kept[0].name} keeps the previous data but is not running")
    return Progress(Phase.RUNNING, f"{steps[0].member} is deleting the previous data", act=steps)
