"""What the operations ask about previous data, and the steps that delete it (:mod:`pgherd.plan.previous_data`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.records.previous_copies import Rows
from pgherd.facts.reports.upgrades import PreviousData, previous_data
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import step_in
from pgherd.plan.operations.steps import DeletePreviousData, ForOperation
from pgherd.plan.plan import Blocked
from pgherd.plan.previous_data.decision import Cause, Deletion
from pgherd.plan.previous_data.guard import describe, in_the_way, obstacle_to_deletion, why_kept
from pgherd.plan.previous_data.marks import give_up, plan_records
from pgherd.plan.previous_data.records import PreviousCopy
from pgherd.plan.steps import PatchObject, Step
from pgherd.plan.volumes.last_copy import CLAIM
from pgjobs import DELETE_PREVIOUS_DATA, Goal, Request
from pgjobs.cutover import DeletionArguments


def plan_previous_data(cluster: Cluster, operations: Iterable[Step | Blocked]) -> Iterator[Step]:
    """Update the records on the claims. ``operations`` are the steps that the operations take in this pass."""
    acts = [step for step in operations if isinstance(step, ForOperation)]
    steps = plan_records(cluster, acting={act.operation for act in acts})
    if all(isinstance(act.step, PatchObject) and act.step.kind == CLAIM for act in acts):
        # A confirmation writes these records itself. If a switch starts too, its marks win, and the other is repeated.
        return (step for step in steps if all(step.subject != act.subject for act in acts))
    return steps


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

    ``unique_only`` ignores the data that an upgrade may delete.
    """
    if unique_only:
        return _first_obstacle(cluster, Cause.UPGRADE, command)
    return next((describe(cluster.observed, kept, command) for kept in in_the_way(cluster.observed)), "")


def why_not_move(cluster: Cluster) -> str:
    """Return why a move must not begin; otherwise empty. Held back halfway, it would block the cure."""
    return _first_obstacle(cluster, Cause.MOVE, "upgrade")


def silent_keepers(cluster: Cluster) -> list[PreviousCopy]:
    """Return the previous data that no member reports. Data that is known to exist comes first."""
    away = [kept for kept in in_the_way(cluster.observed) if kept.reporter is None and not kept.copy.diverged]
    return sorted(away, key=lambda one: one.copy.rows is Rows.UNKNOWN)


def delete_previous_data(cluster: Cluster, operation: PostgresOperation) -> Iterator[Step]:
    """Make room for an upgrade."""
    deletion = Deletion(Cause.UPGRADE)
    due = [
        kept for kept in in_the_way(cluster.observed) if obstacle_to_deletion(cluster.observed, kept, deletion) is None
    ]
    yield from deletions(operation, due, deletion)
    yield from renunciations(cluster, due)


def deletions(
    operation: PostgresOperation, due: Sequence[PreviousCopy], deletion: Deletion
) -> Iterator[DeletePreviousData]:
    """Ask the pods that report these copies to delete them."""
    for kept in due:
        if kept.reporter is not None:
            is_wanted = deletion.cause is Cause.CONFIRMATION or kept.copy.rows is Rows.GIVEN_UP
            arguments = DeletionArguments(
                version=kept.copy.version,
                identifiers=(kept.copy.identifier,),
                only_carried=not is_wanted,
                diverged=bool(kept.copy.diverged),
            )
            request = Request.of(DELETE_PREVIOUS_DATA, arguments, goal=Goal.SWITCH)
            yield step_in(kept.reporter, operation, DeletePreviousData, request=request, deletion=deletion)


def renunciations(cluster: Cluster, due: Sequence[PreviousCopy]) -> Iterator[PatchObject]:
    """Give up those of the copies that no pod reports."""
    away = [kept for kept in due if kept.reporter is None]
    for member in dict.fromkeys(kept.member for kept in away):
        yield from give_up(cluster, member, {kept.copy.identifier for kept in away if kept.member == member})


def _first_obstacle(cluster: Cluster, cause: Cause, command: str) -> str:
    copies = in_the_way(cluster.observed, of_volumes=cause is Cause.MOVE)
    reasons = (why_kept(cluster.observed, kept, Deletion(cause), command) for kept in copies)
    return next(filter(None, reasons), "")


def member_with_previous_data(cluster: Cluster) -> tuple[Instance, PreviousData] | None:
    """Return the member that would perform a rollback, with its report."""
    pairs = ((instance, previous_data(instance)) for instance in cluster.observed.instances)
    kept = [(instance, previous) for instance, previous in pairs if previous is not None]
    return min(kept, key=lambda pair: (pair[1].spare == "true", bool(pair[1].awaits)), default=None)
