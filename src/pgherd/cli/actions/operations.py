"""Commands such as ``switchover`` and ``restart``, which create a ``PostgresOperation`` and follow its progress.

The operator runs the operation even if the command exits. Each confirmation names the server and the client impact.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.polling import PAUSE, SHORT_PAUSE, on_interrupt, pause_since, time_limit
from pgherd.client.objects import at_path, conditions_of
from pgherd.client.operations import requests
from pgherd.client.operations.long_transactions import long_transactions
from pgherd.client.results.operations import OperationResult
from pgherd.client.session import LightSession
from pgherd.client.views.members import Members, read_members, readable
from pgherd.client.views.overview import find
from pgherd.conditions.names import ConditionType
from pgherd.errors import Overloaded, PgherdError, Unreachable
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.fields.operation_kinds import KINDS
from pgherd.kube.resources import POSTGRES_OPERATIONS
from pgherd.plan.steps import describe_impact

TAKEN_UP_WITHIN = 20.0
"""Seconds before warning that no operator has picked up the operation."""


@dataclass(frozen=True)
class OperationRequest:
    """A requested operation. ``to`` and ``member`` are member numbers or names; empty means unspecified."""

    action: str
    to: str = ""
    member: str = ""
    role: str = ""
    yes: bool = False
    wait: bool = True
    dry_run: bool = False
    preconditions: Mapping[str, str] = field(default_factory=dict)
    consequence: str = ""
    """Replaces the usual warning of the action."""
    form: Format = Format.TABLE
    timeout: float | None = None
    keep: bool = False
    """For a backup: exempt it from the retention."""


async def ask(invocation: Invocation, name: str, request: OperationRequest) -> None:
    """Request the operation and wait for it. Raises PgherdError with the reason if it fails."""
    async with invocation.light_session() as session:
        with output.results(request.form) as results:
            await ask_one(invocation, session, name, request, results)


async def ask_one(
    invocation: Invocation, session: LightSession, name: str, request: OperationRequest, results: output.Results
) -> None:
    """Like :func:`ask`, for one of several clusters."""
    kind = KINDS[request.action]
    resource = await find(session, name)
    # Outside Kubernetes, asking Patroni ends in a timeout. Only the warnings need more than the members' names.
    members = await read_members(session, name, ask_patroni=request.dry_run or not request.yes)
    to = members.find(request.to).name if request.to else ""
    member = members.find(request.member).name if request.member else ""
    part = f"member {member} of" if member else f"role {request.role} of" if request.role else ""
    subject = " ".join(filter(None, (part, f"postgresql {session.namespace}/{name}")))
    target = f" to {to}" if to else ""
    if kind.ends_sessions and not request.yes:
        for sentence in await long_transactions(session, members):
            output.note(sentence, style="yellow")
    slots = conditions_of(resource).get(ConditionType.REPLICATION_SLOTS, {})
    is_at_risk = request.action == "Failover" or (kind.ends_sessions and slots.get("status") == "False")
    if is_at_risk and slots.get("message"):
        output.note(slots["message"], style="yellow")
    arguments = {"to": to, "member": member, "role": request.role, **request.preconditions}
    arguments["keep"] = "true" if request.keep else ""
    consequence = request.consequence or kind.consequence
    if request.action == "Failover":
        consequence, lag = _loss(members, to)
        # --yes accepts any loss. A script must not fail because a member has just reported its position.
        arguments["maxLag"] = "" if lag is None or request.yes else str(lag)
    if request.action == "Confirm" and "diverged" not in arguments:
        from pgherd.client.recovery.previous_data import kept_identifiers

        arguments["identifier"] = kept_identifiers(members)
    manifest = await requests.operation_manifest(session, name, request.action, arguments)
    if request.dry_run:
        is_possible = await _preview(replace(invocation, namespace=session.namespace), name, manifest, results)
        if request.action == "Failover" and is_possible:
            output.say(consequence)
        elif consequence and is_possible:
            output.note(consequence)
        return
    confirm(f"{kind.noun or request.action} of {subject} on {session.server}{target}? {consequence}", yes=request.yes)
    if request.yes and consequence:
        output.note(consequence)  # no question was shown
    operation = await requests.request(session, name, manifest)
    output.note(f"PostgresOperation {operation.metadata.name} created")
    _record(results, session, operation)
    if request.wait:
        async with time_limit(request.timeout):
            await follow(session, operation, results)


def _record(results: output.Results, session: LightSession, operation: PostgresOperation) -> None:
    results.record((session.namespace, operation.spec.cluster), OperationResult.of(session.namespace, operation))


async def _preview(invocation: Invocation, name: str, manifest: Mapping[str, Any], results: output.Results) -> bool:
    """Print the operation's steps without requesting it. Returns False if it would do nothing.

    Raises PgherdError if it would fail.
    """
    from pgherd.client.views.preview import Scenario, preview_cluster
    from pgherd.plan.operations.steps import ForOperation
    from pgherd.plan.steps import Impact, PatchObject

    operation = requests.as_operation(manifest)
    async with invocation.session() as session:
        preview = await preview_cluster(session, name, "", Scenario(operation=operation))
    for sentence in preview.blind:
        output.not_seen(sentence)
    ahead = preview.forecast
    written = f"{POSTGRES_OPERATIONS.kind}/{operation.metadata.name}"
    steps = []
    for step in (item.step for item in ahead.steps):
        own = isinstance(step, ForOperation) and step.operation == operation.metadata.name
        # The operation only starts a rotation. The operator finishes it like a scheduled one.
        if own or (operation.spec.action == "Rotate" and step.subject != written):
            steps.append(step.describe())
            impact = "" if step.impact is Impact.NONE else f"   [{describe_impact(step.impact)}]"
            output.say(f"{step.describe()}{impact}")
    writes = [item.step for item in ahead.steps if item.step.subject == written]
    outcome = writes[-1].reason if writes else "not known"
    output.say(f"outcome: {outcome}")
    foreseen = replace(OperationResult.of(session.namespace, operation), operation=None, message=outcome)
    results.record((session.namespace, name), replace(foreseen, dry_run=True, planned_steps=tuple(steps)))
    if any(isinstance(step, PatchObject) and at_path(step.patch, "status.phase") == "Failed" for step in writes):
        raise PgherdError(f"{operation.spec.action} would fail")
    return bool(steps)


def _loss(members: Members, to: str) -> tuple[str, int | None]:
    """Return the data loss of a failover in words and in bytes, based on the members' last reported WAL positions."""
    positions = {row.name: row.position for row in members.rows if row.position is not None}
    chosen, ahead = positions.get(to), max(positions.items(), key=lambda entry: entry[1], default=None)
    if chosen is None or ahead is None:
        return f"The lag of {to} is unknown. Any data that it has not received will be lost.", None
    if ahead[1] <= chosen:
        return f"No member is known to be ahead of {to}. Data that only a failed member has will be lost.", 0
    return f"{to} is {readable(ahead[1] - chosen)} behind {ahead[0]}. That data will be lost.", ahead[1] - chosen


async def perform(
    session: LightSession,
    name: str,
    action: str,
    arguments: Mapping[str, str],
    results: output.Results = output.UNRECORDED,
    *,
    is_result: bool = True,
) -> PostgresOperation:
    """Request an operation without asking, and :func:`follow` it."""
    manifest = await requests.operation_manifest(session, name, action, arguments)
    return await follow(session, await requests.request(session, name, manifest), results, is_result=is_result)


async def follow(
    session: LightSession,
    operation: PostgresOperation,
    results: output.Results = output.UNRECORDED,
    *,
    is_result: bool = True,
) -> PostgresOperation:
    """Print the progress and return the finished operation. Raises PgherdError with the reason if it fails.

    Unless it ``is_result`` of the command, no last line says that it has ended.
    """
    what = (
        f"the {operation.spec.action.lower()} check" if operation.spec.arguments.get("check") else operation.spec.action
    )
    shown = f"pgherd status {operation.spec.cluster} -n {session.namespace} shows the progress"
    if what in ("Upgrade", "Restore", "Move"):
        shown += f", and kubectl delete pgop {operation.metadata.name} -n {session.namespace} cancels it"
    began = time.monotonic()
    with on_interrupt(f"{what} continues without this command; {shown}"):
        ended = await _follow(session, operation, results)
    if is_result:
        output.say(f"{ended.spec.action}: {ended.status.message}, {time.monotonic() - began:.1f} s after the request")
    return ended


async def _follow(session: LightSession, operation: PostgresOperation, results: output.Results) -> PostgresOperation:
    _record(results, session, operation)
    message, begin, warned = "", time.monotonic(), False
    while True:
        try:
            async for present in requests.progress(session, operation):
                _record(results, session, present)
                status = present.status
                if status.message and status.message != message:
                    message = status.message
                    output.note(f"  {message}")
                if not status.phase and not warned and time.monotonic() > begin + TAKEN_UP_WITHIN:
                    warned = True
                    output.note("  no operator has picked it up yet. To fix: pgherd doctor", style="yellow")
                await asyncio.sleep(0 if present.is_finished else pause_since(begin, SHORT_PAUSE, PAUSE))
            break
        except (Unreachable, Overloaded):
            await asyncio.sleep(PAUSE)
    if present.status.phase != "Succeeded":
        raise PgherdError(f"{present.spec.action} failed: {present.status.message}")
    return present
