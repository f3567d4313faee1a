"""``Restore`` for a cluster in which no PostgreSQL server is running.

The member with the newest WAL restores into a second directory and reports it as previous data. Patroni's store is then
pointed at it, as in :mod:`rollback`: this member becomes the leader, and the others copy it. Every member keeps its old
data, because any of them may have the latest rows.
"""

from __future__ import annotations

from datetime import timedelta

from pgherd.facts.instances import Instance
from pgherd.facts.operations import OperationStep, PostgresOperation
from pgherd.facts.upgrades import previous_data, upgrade_report
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import ACKNOWLEDGED_WITHIN, ASKED_AGAIN_AFTER, FIRST, report_on, said, silence
from pgherd.plan.operations.progress import Progress, failed, running, succeeded
from pgherd.plan.operations.rollback import name_data
from pgherd.plan.operations.steps import StartUpgrade

FIND, PREPARE = "find the member with the last rows", "restore while no server runs"
TAKE_OVER = "the restored data lead"
ANSWERS_WITHIN = timedelta(minutes=3)


def begin(cluster: Cluster, operation: PostgresOperation, causes: str) -> Progress:
    """Ask each reachable member for its WAL position. ``causes`` explains why no server is running."""
    asked = _reachable(cluster)
    if not asked:
        return failed(f"{causes}. {_beside(cluster, operation, 'no container of a member runs')}")
    act = (_start(cluster, operation, member, only_check=True) for member in asked)
    return running("finding the member with the newest WAL", OperationStep(name=FIND), *act)


def carry_on(cluster: Cluster, operation: PostgresOperation, finding: OperationStep) -> Progress:
    """Advance the restore. ``finding`` is its recorded step :data:`FIND`."""
    if (taking := operation.step(TAKE_OVER)) is not None:
        return _take_over(cluster, operation, taking)
    if (begun := operation.step(PREPARE)) is not None:
        return _prepare(cluster, operation, begun)
    asked = {one.name: upgrade_report(one, f"{operation.metadata.name}{FIRST}") for one in _reachable(cluster)}
    told = {name: report for name, report in asked.items() if report and report.phase in ("done", "failed")}
    if not told or len(told) < len(asked):
        if finding.age(cluster.now) > ANSWERS_WITHIN:
            # A member with an older image does not understand the request, and would not keep its data either.
            silent = ", ".join(name for name in asked if name not in told) or "no member"
            return failed(_beside(cluster, operation, f"{silent} does not answer"))
        act = [
            _start(cluster, operation, member, only_check=True)
            for member in _reachable(cluster)
            if asked[member.name] is None and finding.age(cluster.now) > ACKNOWLEDGED_WITHIN
        ]
        return running("finding the member with the newest WAL", None, *act)
    name, best = max(told.items(), key=lambda entry: entry[1].wal)
    if best.phase == "failed":
        return failed(best.message)
    if operation.spec.arguments.get("check") == "true":
        return succeeded(best.message)
    member = next(one for one in cluster.observed.instances if one.name == name)
    step = OperationStep(name=PREPARE, before={"member": name})
    message = f"{name} has the newest WAL and is restoring into a second directory"
    return running(message, step, _start(cluster, operation, member, only_check=False))


def _prepare(cluster: Cluster, operation: PostgresOperation, begun: OperationStep) -> Progress:
    name, report = begun.before["member"], report_on(cluster, operation)
    member = next((one for one in _reachable(cluster) if one.name == name), None)
    if report is None or report.phase == "check":
        if report is None and begun.age(cluster.now) > ANSWERS_WITHIN:
            return failed(_beside(cluster, operation, f"{name} does not answer"))
        patience = ACKNOWLEDGED_WITHIN if report is None else ASKED_AGAIN_AFTER
        again = member is not None and silence(cluster, begun, report) > patience
        act = (_start(cluster, operation, member, only_check=False),) if member is not None and again else ()
        return running(said(report) or f"{name} is searching the archive for the recovery target", None, *act)
    if report.phase == "failed":
        return failed(report.message)
    if (leader := cluster.observed.leader) is not None and leader.is_healthy:
        fix = f"pgherd restore {cluster.observed.key.name} --confirm removes what was restored; then repeat the command"
        return failed(f"{leader.name} accepts writes again, so its data was not replaced. To fix: {fix}")
    previous = previous_data(member) if member is not None else None
    if previous is None:
        return running(report.message)
    before = {**begun.before, "version": previous.version, "identifier": previous.identifier}
    step = OperationStep(name=TAKE_OVER, before=before)
    return running(report.message, step, name_data(cluster, operation, previous.version, previous.identifier))


def _take_over(cluster: Cluster, operation: PostgresOperation, taking: OperationStep) -> Progress:
    """Switch to the restored data. The member reports it as its previous data until the swap is done."""
    member, identifier, leader = taking.before["member"], taking.before["identifier"], cluster.observed.leader
    previous = next((previous_data(one) for one in cluster.observed.instances if one.name == member), None)
    if previous is not None and previous.identifier == identifier:
        again = name_data(cluster, operation, taking.before["version"], identifier)
        return running(f"{member} is switching to the restored data", None, again)
    if leader is None or not leader.is_healthy:
        return running(f"{member} starts with the restored data")
    target_time, name = operation.spec.arguments["at"], cluster.observed.key.name
    if others := [instance.name for instance in cluster.observed.instances if not instance.is_healthy]:
        return running(f"restored to {target_time}; {', '.join(others)} is copying the data")
    back = f"pgherd restore {name} --back rolls back to the previous data, --confirm deletes it"
    return succeeded(f"restored to {target_time}; {back}")


def _reachable(cluster: Cluster) -> list[Instance]:
    """Return the members in whose containers a command can run."""
    return [instance for instance in cluster.observed.instances if instance.running and not instance.lost]


def _beside(cluster: Cluster, operation: PostgresOperation, reason: str) -> str:
    name, target_time = cluster.observed.key.name, operation.spec.arguments["at"]
    return f"{reason}. To fix: pgherd restore {name} --at {target_time} restores into a new cluster"


def _start(cluster: Cluster, operation: PostgresOperation, member: Instance, *, only_check: bool) -> StartUpgrade:
    return StartUpgrade(
        reason=f"requested by PostgresOperation {operation.metadata.name}",
        namespace=cluster.observed.key.namespace,
        member=member.name,
        uid=member.uid,
        target=cluster.postgresql.spec.postgresql.version,
        target_time=operation.spec.arguments["at"],
        members=len(cluster.observed.instances),
        operation=f"{operation.metadata.name}{FIRST if only_check else ''}",
        only_check=only_check,
        no_server=True,
    )
