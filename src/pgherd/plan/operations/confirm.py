"""``Confirm``: the members delete the previous data, which ends the option of a rollback.

The copy of a member that does not run is given up instead. The operator creates a ``Confirm`` of its own when that
member is back, as it does when the rollback period of an upgrade is over.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.operation import Phase
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.records.previous_copies import Rows
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain.stranded import describe_stranded
from pgherd.plan.operations.previous_data import deletions, renunciations
from pgherd.plan.operations.progress import Progress, failed, pending, succeeded
from pgherd.plan.previous_data.decision import Cause, Deletion, Obstacle
from pgherd.plan.previous_data.guard import obstacle_to_deletion, why_kept
from pgherd.plan.previous_data.records import ROLLBACK_PERIOD, PreviousCopy, previous_copies
from pgjobs.values import parse_time

EXPIRED = "expired"
"""Argument of the ``Confirm`` operation that the operator creates. Such an operation never deletes unique rows."""


def confirm(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Delete the previous data that the request means."""
    observed, deletion = cluster.observed, _deletion(cluster, operation)
    named = operation.diverged
    copies = [kept for kept in previous_copies(observed) if not kept.is_settled and _concerns(kept, named)]
    if named and not copies and not operation.is_running:
        return failed(f"no member keeps diverged data named {named}. The condition Recovered has the names")
    if copies and (stranded := describe_stranded(observed)):
        return failed(f"the previous data may be the last copy: {stranded}")
    obstacles = [(kept, obstacle_to_deletion(observed, kept, deletion)) for kept in copies]
    if needed := next((kept for kept, obstacle in obstacles if obstacle is Obstacle.ROLLBACK_WAITS), None):
        return pending(why_kept(observed, needed, deletion))
    due = [kept for kept, obstacle in obstacles if obstacle is None]
    if steps := tuple(deletions(operation, due, deletion)):
        return Progress(Phase.RUNNING, f"{steps[0].member} is deleting the previous data", act=steps)
    spared = next((why_kept(observed, kept, deletion, "upgrade") for kept, obstacle in obstacles if obstacle), "")
    if spared and not due and not operation.is_running:
        return failed(spared)
    has_diverged = any(kept.copy.diverged and not _concerns(kept, named) for kept in previous_copies(observed))
    remains = "only diverged data remains, which needs --diverged" if has_diverged else "no previous data remains"
    return _without_pods(cluster, due, spared, f"{named} is deleted" if named else remains)


def _concerns(kept: PreviousCopy, named: str) -> bool:
    """True if the request is about this copy. Confirming an upgrade or a restore leaves diverged data alone."""
    if named:
        return bool(kept.copy.diverged) and kept.copy.identifier == named
    return not kept.copy.diverged or kept.copy.rows is Rows.GIVEN_UP


def _deletion(cluster: Cluster, operation: PostgresOperation) -> Deletion:
    arguments = operation.spec.arguments
    if arguments.get(EXPIRED):
        return Deletion(Cause.EXPIRY, cluster.now)
    names = operation.diverged or arguments.get("identifier", "")
    identifiers = frozenset(filter(None, map(str.strip, names.split(","))))
    return Deletion(Cause.CONFIRMATION, parse_time(operation.metadata.creation_timestamp) or cluster.now, identifiers)


def _without_pods(cluster: Cluster, due: list[PreviousCopy], spared: str, done: str) -> Progress:
    """Give up the copies that no pod can delete now, and end. ``spared`` says why another copy stays."""
    if unrecorded := next((kept.member for kept in due if cluster.observed.claim_used_by(kept.member) is None), ""):
        return pending(f"{unrecorded} keeps the previous data but is not running")
    away = ", ".join(dict.fromkeys(kept.member for kept in due))
    later = f"any previous data of {away} is given up, and will be deleted when its pod runs" if due else ""
    message = "; ".join(filter(None, (later, spared))) or done
    return succeeded(message, *renunciations(cluster, due))


def due_confirmations(cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Yield the name and the reason of the ``Confirm`` that the operator must create now, if any."""
    observed, expiry = cluster.observed, Deletion(Cause.EXPIRY, cluster.now)
    copies, operations = [one for one in previous_copies(observed) if one.reporter], observed.operations
    given_up = [one for one in copies if one.copy.diverged and one.copy.rows is Rows.GIVEN_UP]
    reported = given_up or [one for one in copies if not one.copy.diverged]
    if not reported or any(obstacle_to_deletion(observed, one, expiry) for one in reported):
        return
    if operations is None or observed.leader is None:
        return
    copy = reported[0].copy
    prefix = f"{observed.key.name}-confirm-{copy.expires or cluster.now:%Y%m%d%H%M%S}-"
    earlier = {one.metadata.name: one.status.phase for one in operations if one.metadata.name.startswith(prefix)}
    is_busy = any(one.is_running and one.spec.action in ("Confirm", "Upgrade") for one in operations)
    # One that has failed is not repeated. One that has succeeded did not reach this member.
    if not is_busy and all(phase == Phase.SUCCEEDED for phase in earlier.values()):
        name = next(name for number in range(1, len(earlier) + 2) if (name := f"{prefix}{number}") not in earlier)
        if copy.rows is Rows.GIVEN_UP:
            yield name, "previous data was given up while its member did not run"
        else:
            yield name, f"the upgrade was {ROLLBACK_PERIOD.days} days ago and was not rolled back"
