"""Decides what the operator may do while a step of an earlier plan still runs (:mod:`pgherd.controllers.meanwhile`).

Invariant: an operation only gets a message, and a new one becomes ``Pending``. None starts, ends or enters another
step, because the steps of the newer plan do not run.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from pgherd.api.operation import KIND, Phase
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.observed import Observed
from pgherd.facts.reports.upgrades import previous_data
from pgherd.plan.leadership.election import GrantLead
from pgherd.plan.operations.steps import (
    Failover,
    ForOperation,
    NameData,
    PodStep,
    RebuildMember,
    ReloadMember,
    RequestBackup,
)
from pgherd.plan.plan import Plan, Section
from pgherd.plan.steps import PatchObject, RecreatePod, RestartMember, Step, Switchover


@dataclass(frozen=True)
class SlowStep:
    """A running step, with the plan that has it and the observation on which that plan is based."""

    step: Step
    plan: Plan
    observed: Observed


def with_step(plan: Plan, step: Step) -> Plan:
    """Return the newer plan with the running step in front, so that the status reports no change as complete."""
    return replace(plan, sections=(Section("running step", (step,)), *plan.sections))


def answers(slow: SlowStep, now: Observed, plan: Plan) -> Iterator[PatchObject]:
    """Yield the status updates that tell each operation what it waits for. ``plan`` is that of ``now``."""
    acting = {step.operation for step in plan.steps if isinstance(step, ForOperation)}
    for operation, write in _updates(slow, now, plan):
        status: Mapping[str, Any] = write.patch["status"]
        phase = Phase.RUNNING if operation.is_running else Phase.PENDING
        if status["phase"] == phase and operation.metadata.name not in acting:
            message = status["message"]
        elif phase is Phase.PENDING:
            message = f"waits for {_describe(slow.step)}"
        else:
            continue
        if (phase, message) != (operation.status.phase, operation.status.message):
            # A command takes a status without its preconditions for that of an operator that ignores them.
            checked = {key: value for key, value in status.items() if key == "preconditions"}
            patch = {"status": {"phase": str(phase), "message": message, **checked}}
            yield replace(write, patch=patch, reason=message, what=f"set the phase to {phase}")


def why_give_up(slow: SlowStep, now: Observed, plan: Plan) -> str:
    """Return why the step waits in vain; empty if it may still succeed. ``plan`` is that of ``now``."""
    step = slow.step
    if isinstance(step, ForOperation):
        for operation, write in _updates(slow, now, plan):
            if operation.metadata.name == step.operation and write.patch["status"]["phase"] == Phase.FAILED:
                return f"{step.operation} has failed"
        step = step.step
    if isinstance(step, RecreatePod):
        return _lost_volume(step.name, slow.observed, now)
    losses = (_lost_pod(member, slow.observed, now) for member in _awaited(step, slow.observed, now))
    return next(filter(None, losses), "")


def _updates(slow: SlowStep, now: Observed, plan: Plan) -> Iterator[tuple[PostgresOperation, PatchObject]]:
    """Yield each operation with its planned status, unless the running plan has yet to start, advance or end it.

    Another write would make that one fail, and the next pass would repeat the slow step.
    """
    earlier, planned = _status_writes(slow.plan), _status_writes(plan)
    for operation in now.operations or ():
        name, version = operation.metadata.name, operation.metadata.resource_version
        due = earlier.get(name)
        is_reserved = due and due.resource_version == version and due.patch["status"]["phase"] != Phase.PENDING
        if name in planned and not is_reserved:
            yield operation, planned[name]


def _status_writes(plan: Plan) -> dict[str, PatchObject]:
    patches = (step for section in plan.sections for step in section.steps if isinstance(step, PatchObject))
    return {step.name: step for step in patches if (step.kind, step.subresource) == (KIND, "status")}


def _describe(step: Step) -> str:
    return step.operation if isinstance(step, ForOperation) else f"the running step: {step.describe()}"


def _awaited(step: Step, before: Observed, now: Observed) -> tuple[str, ...]:
    """Return the members without which the step cannot end."""
    match step:
        case PodStep() | RestartMember() | Failover() | GrantLead() | ReloadMember() | RebuildMember():
            return (step.member,)
        case RequestBackup():
            return (step.pod,)
        case Switchover():
            return step.leader, step.candidate
        # While a leader answers, the step must keep the clients away from it.
        case NameData() if now.leader is None or now.leader.status is None:
            kept = ((one.name, previous_data(one)) for one in before.instances)
            keepers = tuple(name for name, data in kept if data is not None and data.identifier == step.identifier)
            return keepers or tuple(one.name for one in before.instances)
    return ()


def _lost_pod(member: str, before: Observed, now: Observed) -> str:
    """Return why the member's pod can no longer finish the step; empty if it can.

    A volume outlasts its pod, so this also covers a lost volume. A pod that only terminates may still finish.
    """
    uids = {one.uid for one in before.instances if one.name == member}
    instance = next((one for one in now.instances if one.uid in uids), None)
    if instance is None:
        return f"the pod {member} is gone"
    if instance.lost:
        return f"the node of {member} is unreachable"
    return "" if instance.running else f"{member} does not run"


def _lost_volume(member: str, before: Observed, now: Observed) -> str:
    claim, present = before.claim_used_by(member), now.claim_used_by(member)
    # A claim without the cluster's labels is seen only through its pod.
    if claim is None or (present is None and claim.metadata.name not in before.all_claims):
        return ""
    return "" if present is not None and present.metadata.uid == claim.metadata.uid else f"{member} has lost its volume"
