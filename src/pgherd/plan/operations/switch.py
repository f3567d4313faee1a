"""The three stages that upgrades, restores and rollbacks share. A *switch* replaces the cluster's data.

Invariant: a job stops the server only after the stage ``Switching`` is recorded. Until then, a cancellation leaves the
cluster as it was. Spilo does not wait for that, so its reports advance the stage too.

The system identifier in Patroni's store decides a switch that has lost its member. That member writes the identifier
only while Patroni is paused. So once the pause has ended, the identifier is final, and a failover cannot overtake it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from pgherd.api.operation import Phase
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.facts.unknown import Unknown
from pgherd.fields.operation_stages import StageName
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain.diagnosis import state
from pgherd.plan.explain.stranded import describe_stranded, lacks_backup
from pgherd.plan.operations import evidence
from pgherd.plan.operations.pod_job import (
    ACKNOWLEDGED_WITHIN,
    SILENT_FOR,
    is_logical,
    is_paused,
    is_silent,
    job_id,
    only_checks,
    report_on,
    step_in,
)
from pgherd.plan.operations.progress import Progress, failed, running
from pgherd.plan.operations.steps import BeginSwitch, ExchangeData, NameData, TakeOver
from pgherd.plan.previous_data.decision import Cause, Deletion
from pgherd.plan.previous_data.guard import why_not_delete
from pgherd.plan.steps import PatchDynamicConfiguration, Step
from pgjobs import UPGRADE, Goal, Report, Request
from pgjobs import Phase as JobPhase
from pgjobs.cutover import CutoverResult

MEMBERS = "members follow"
ATTEMPT = "attempt "
ATTEMPTS = 5
"""A job that keeps dying reports at each start, which would count as progress."""


@dataclass(frozen=True)
class Switch:
    """The facts about one switch. ``begun`` is the step that has recorded its member (:func:`origin`).

    ``is_committed``: Patroni's store names the new data. ``is_new`` tells if a healthy member runs on that data.
    ``pauses``: a job makes the switch, and pauses Patroni for it. Otherwise the operator writes the identifier.
    """

    cluster: Cluster
    operation: PostgresOperation
    begun: OperationStep
    is_committed: bool
    is_new: Callable[[Instance], bool]
    pauses: bool = True
    is_check: bool = False
    """The job only checks, although the operation does more."""

    @property
    def name(self) -> str:
        """The name of the member that switches."""
        return self.begun.before.get("member", "")

    @cached_property
    def member(self) -> Instance | None:
        return next((one for one in self.cluster.observed.instances if one.name == self.name), None)

    @cached_property
    def report(self) -> Report | None:
        """A pod of Spilo loses its report when it is replaced, and so does a new volume."""
        return report_on(self.cluster, self.operation, self.begun, check=self.is_check or only_checks(self.operation))

    @property
    def phase(self) -> JobPhase | None:
        return self.report.phase if self.report is not None else None

    @property
    def primary(self) -> Instance | None:
        leader = self.cluster.observed.leader
        return leader if leader is not None and leader.is_healthy else None

    @property
    def new_primary(self) -> Instance | None:
        return self.primary if self.primary is not None and self.is_new(self.primary) else None

    @property
    def stage(self) -> StageName:
        """The recorded stage, or a later one if the members are ahead of the record."""
        recorded = self.operation.stage or StageName.PREPARING
        if only_checks(self.operation) or recorded is StageName.REJOINING:
            return recorded
        if self.new_primary is not None:
            return StageName.REJOINING
        has_stopped = self.is_committed or self.phase in (JobPhase.STOP, JobPhase.RUN, JobPhase.DONE)
        return StageName.SWITCHING if has_stopped else recorded

    @property
    def has_lost_volume(self) -> bool:
        """True if the member has another claim than at the start, or has returned without data and report."""
        claim, status = self.cluster.observed.claim_used_by(self.name), self.member.status if self.member else None
        is_replaced = claim is not None and self.begun.before.get("claim", claim.metadata.uid) != claim.metadata.uid
        is_empty = self.pauses and status is not None and status.role == "uninitialized" and self.report is None
        return is_replaced or is_empty

    @property
    def absence(self) -> str:
        """Why the member cannot continue now; empty if it may be working."""
        member = self.member
        if member is None:
            return "it has no pod"
        is_away = not member.running or member.lost or member.terminating or _does_not_start(member)
        return state(self.cluster.observed, member) if is_away else ""


def origin(cluster: Cluster, member: Instance) -> dict[str, str]:
    """Return the facts that the first step records, to recognize the commit and a lost volume."""
    claim = cluster.observed.claim_used_by(member.name)
    facts = {"member": member.name, "claim": claim.metadata.uid if claim else "", "replaces": identifier(cluster)}
    return {name: value for name, value in facts.items() if value}


def identifier(cluster: Cluster) -> str:
    """Return the system identifier of the cluster's data; empty if unknown."""
    leader = cluster.observed.leader
    of_primary = identifier_of(leader) if leader is not None and leader.is_healthy else ""
    return cluster.observed.known_state.identifier or of_primary


def identifier_of(member: Instance) -> str:
    """Return the system identifier of the data that a member serves; empty if unknown."""
    return member.status.system_identifier if member.status is not None else ""


def is_replaced(cluster: Cluster, begun: OperationStep) -> bool:
    """True if the cluster's data is known to be other data than when the step began."""
    return "replaces" in begun.before and identifier(cluster) not in ("", begun.before["replaces"])


def interruption(switch: Switch) -> str:
    """Return why the preparation cannot continue; empty if it can."""
    if switch.has_lost_volume:
        return f"the volume of {switch.name} was lost before the switch, so the cluster keeps its data"
    if switch.cluster.context.is_standby or switch.cluster.observed.dynamic.get(SECTION):
        return "spec.standby was added, and a standby cluster has the data of its source; nothing has changed"
    has_other_primary = switch.primary is not None and switch.primary.name != switch.name
    if has_other_primary and switch.begun.age(switch.cluster.now) > ACKNOWLEDGED_WITHIN:
        return f"{switch.name} is no longer the leader; nothing has changed"
    return ""


def await_preparation(switch: Switch, start: Callable[[Instance], Step], message: str) -> Progress | None:
    """Wait for the primary's job, and submit it again if it is silent. ``message`` is shown until the first report.

    Return None once the job is ready or done.
    """
    cluster, report, primary = switch.cluster, switch.report, switch.primary
    if report is not None and report.phase is JobPhase.FAILED:
        return failed(report.message)
    if switch.phase is not JobPhase.DONE and (cause := interruption(switch)):
        return failed(cause)
    if switch.phase in (JobPhase.DONE, JobPhase.READY):
        return None
    progress = running((report.message if report else "") or message)
    if absence := switch.absence:
        progress = running(f"{switch.name} cannot prepare the switch: {absence}")
    elif is_silent(cluster, report, switch.begun) and primary is not None and primary.name == switch.name:
        progress = _start_again(switch, progress.message, start(primary))
    return replace(progress, evidence=evidence.of_job(cluster, switch.member, report))


def _start_again(switch: Switch, message: str, start: Step) -> Progress:
    """Submit the job again, and count that if it has run before."""
    attempts = [step for step in switch.operation.status.steps if step.name.startswith(ATTEMPT)]
    is_counted = bool(attempts) and attempts[-1].age(switch.cluster.now) <= SILENT_FOR
    if switch.report is None or switch.report.goal is None or is_counted:
        return running(message, None, start)
    if len(attempts) + 1 == ATTEMPTS:
        return failed(f"the job in {switch.name} has stopped {ATTEMPTS} times, and nothing has changed: {message}")
    return running(message, OperationStep(name=f"{ATTEMPT}{len(attempts) + 2}"), start)


def go_ahead(switch: Switch, version: str, kind: type[TakeOver] = BeginSwitch) -> Iterator[TakeOver]:
    """Let the prepared job stop the server, if its member is still the primary. ``version`` is that of the new data."""
    if switch.phase is JobPhase.READY and (primary := switch.primary) is not None and primary.name == switch.name:
        request = Request(kind=UPGRADE, id=job_id(switch.operation), goal=Goal.PAUSE)
        yield step_in(primary, switch.operation, kind, request=request, address=primary.address, target=version)


def name_data(cluster: Cluster, operation: PostgresOperation, version: str, identifier: str) -> NameData:
    """Return the step that switches all members to the data with this system identifier."""
    key = cluster.observed.key
    members = sorted(cluster.observed.instances, key=lambda instance: not instance.is_leader)
    return NameData(
        reason=operation.reason,
        kind=cluster.context.store.objects,
        namespace=key.namespace,
        name=f"{key.name}-config",
        patch={"metadata": {"annotations": {"initialize": identifier}}},
        what="",
        version=version,
        writers=tuple(one.name for one in members if one.running) if cluster.context.store.is_etcd else None,
        addresses=tuple(instance.address for instance in members if instance.running),
    )


def commit(message: str, step: OperationStep, *act: Step) -> Progress:
    """Cross the point of no return: record the stage, and then act. Without anything to do, keep preparing."""
    if not act:
        return running(message)
    return Progress(Phase.RUNNING, message, (step,), act, stage=StageName.SWITCHING, commits=True)


def continue_switch(switch: Switch, message: str, *again: Step) -> Progress:
    """Wait until the new data has a primary. ``again`` repeats a request that may not have arrived."""
    cluster, name = switch.cluster, switch.name
    if switch.report is not None and switch.report.phase is JobPhase.FAILED:
        return failed(switch.report.message)
    if switch.has_lost_volume:
        return _end_switch(switch, f"the volume of {name} was lost", waits_for_patroni=True)
    if not again and _ended_without_switch(switch):
        return failed(f"the switch in {name} was interrupted, and the cluster keeps its data")
    absence, stranded = switch.absence, describe_stranded(cluster.observed)
    if absence:
        message = f"{name} is down ({absence}), and continues the switch when it returns{_way_out(switch)}"
    return Progress(
        Phase.RUNNING,
        stranded or message,
        act=(*again, *_exchange(switch)),
        stage=StageName.SWITCHING,
        evidence=evidence.of_job(cluster, switch.member, switch.report) + evidence.of_member(cluster, switch.member),
        when_stalled=_end_switch(switch, f"{name} {'went away' if absence or stranded else 'got stuck'}"),
        has_lost_member=bool(absence or stranded),
    )


def _ended_without_switch(switch: Switch) -> bool:
    """True if a primary serves the old data, and no job is about to change that."""
    if switch.is_committed or switch.primary is None or is_paused(switch.cluster):
        return False
    # The job of a rollback first lets the previous data catch up.
    is_idle = switch.phase in (None, JobPhase.CHECK) and switch.operation.spec.action != "Revert"
    return switch.pauses and ((is_idle and not _catches_up(switch)) or switch.primary.name != switch.name)


def _catches_up(switch: Switch) -> bool:
    """True if the job of a logical upgrade is alive. It may have fallen behind since it was ready."""
    report = switch.report
    has_heartbeat = report is not None and report.goal is not None
    return is_logical(switch.operation) and has_heartbeat and not is_silent(switch.cluster, report)


def _way_out(switch: Switch) -> str:
    """Name the command that ends the wait for the member, if another has the cluster's data."""
    observed = switch.cluster.observed
    others = [one for one in observed.instances if one is not switch.member and one.is_healthy]
    if switch.is_committed or not others or switch.primary not in (None, switch.member):
        return ""
    newest = max(others, key=lambda one: one.position or 0)
    return f". To end the switch instead: pgherd failover {observed.key.name} --to {newest.name}"


def _exchange(switch: Switch) -> Iterator[ExchangeData]:
    """Trigger the swap once the member waits for the poolers to pause. Without this, it proceeds after a timeout."""
    member, operation = switch.member, switch.operation
    if member is not None and member.is_leader and not switch.absence and switch.phase is JobPhase.STOP:
        request = Request(kind=UPGRADE, id=job_id(operation), goal=Goal.SWITCH)
        target = operation.spec.arguments.get("to") or switch.begun.before.get("version") or member.server_version
        yield step_in(member, operation, ExchangeData, request=request, address=member.address, target=target)


def _end_switch(switch: Switch, cause: str, *, waits_for_patroni: bool = False) -> Progress:
    """End the pause, and then follow the identifier. The other members have each committed row of the old data.

    If no Patroni answers, the pause stays. ``waits_for_patroni`` puts that off until the stage's limit.
    """
    cluster, name = switch.cluster, switch.cluster.observed.key.name
    if switch.pauses and is_paused(cluster):
        resume = PatchDynamicConfiguration(
            reason=f"PostgresOperation {switch.operation.metadata.name} has lost its member",
            cluster=name,
            patch={"pause": None},
            addresses=tuple(instance.address for instance in cluster.observed.instances if instance.running),
        )
        return _ending(cause, (resume,))
    stays_paused = switch.pauses and _may_be_paused(cluster)
    if switch.is_committed:
        end = _rejoining(switch, f"{cause} after the switch")
    elif stays_paused:
        fix = f"To continue without it: pgherd resume {name}"
        end = failed(f"{cause}. It completes or undoes the switch when it starts. {fix}")
    else:
        end = failed(f"{cause} before the new data took over, so the cluster keeps its data")
    return replace(_ending(cause), when_stalled=end) if stays_paused and waits_for_patroni else end


def _ending(cause: str, act: tuple[Step, ...] = ()) -> Progress:
    progress = Progress(Phase.RUNNING, f"{cause}; Patroni resumes", act=act, stage=StageName.SWITCHING)
    return replace(progress, when_stalled=progress)


def _may_be_paused(cluster: Cluster) -> bool:
    if isinstance(cluster.observed.patroni, PatroniCluster):
        return cluster.observed.patroni.paused
    stored = cluster.observed.known_state.configuration
    return isinstance(stored, Unknown) or bool(stored.get("pause"))


def await_members(switch: Switch, state_of_data: str, conclude: Callable[[str], Progress]) -> Progress:
    """Wait until all members run on the new data. ``conclude`` gets what is still missing, and returns the result."""
    cluster, report, primary = switch.cluster, switch.report, switch.new_primary
    if report is not None and report.phase is JobPhase.FAILED:
        return failed(report.message)
    if primary is None:
        return _await_primary(switch)
    missing = [one for one in cluster.observed.instances if not (one.is_healthy and switch.is_new(one))]
    is_finishing = switch.pauses and switch.phase not in (None, JobPhase.DONE) and primary.name == switch.name
    if missing:
        waits = "; ".join(_describe_missing(cluster, one) for one in missing)
    elif report is not None and is_finishing:
        waits = report.message if report.result_as(CutoverResult).progress else "statistics and extensions follow"
    else:
        return replace(conclude(""), stage=StageName.REJOINING)
    of_job = evidence.of_job(cluster, primary, report) if is_finishing else ""
    progress = _rejoining(switch, f"{state_of_data}; {waits}", of_job)
    is_hopeless = bool(missing) and not is_finishing and all(map(_cannot_rejoin, missing))
    return replace(progress, when_stalled=conclude(waits), has_lost_member=is_hopeless)


def _await_primary(switch: Switch) -> Progress:
    """Wait for a replica or the archive to supply the new data. Fail at once if neither can."""
    observed = switch.cluster.observed
    message = describe_stranded(observed) or "the new data has no primary"
    if switch.has_lost_volume:
        message = f"the volume of {switch.name} was lost after the switch, and {message}"
        if lacks_backup(observed):
            return failed(message)
    return _rejoining(switch, message, evidence.of_job(switch.cluster, switch.member, switch.report))


def _rejoining(switch: Switch, message: str, proof: str = "") -> Progress:
    step = None if switch.operation.stage is StageName.REJOINING else OperationStep(name=MEMBERS)
    return replace(running(message, step), stage=StageName.REJOINING, evidence=proof)


def _does_not_start(instance: Instance) -> bool:
    """True if the member's current container reports a failed start.

    The message of an earlier container does not count, because a switch stops each server on purpose.
    """
    return instance.member is not None and bool(instance.member.start_failure)


def _cannot_rejoin(replica: Instance) -> bool:
    """True if a rebuild may help. It cannot start while the pod is being deleted, or its node is lost."""
    return (_does_not_start(replica) or replica.has_container_error) and not (replica.terminating or replica.lost)


def _describe_missing(cluster: Cluster, member: Instance) -> str:
    if member.terminating or member.lost:
        return f"{member.name} rejoins when {'its node is back' if member.lost else 'its pod has been replaced'}"
    if not _cannot_rejoin(member):
        return f"{member.name} is rejoining"
    problem = f"{member.name} cannot rejoin: {state(cluster.observed, member)}"
    # Without a container, a rebuild replaces the volume.
    if not member.running and (kept := why_not_delete(cluster.observed, {member.name}, Deletion(Cause.REBUILD))):
        return f"{problem}. Damaged data needs a new volume, but {kept}"
    return f"{problem}. To fix damaged data: pgherd rebuild {cluster.observed.key.name} {member.name}"
