"""``pgherd switchover`` and its sisters: each asks for one ``PostgresOperation`` and shows what comes of it.

The operator carries it out, whether this program goes on watching or not. What a person is asked to confirm names the
place and what clients will notice.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.polling import leaving
from pgherd.client.operations import requests
from pgherd.client.operations.long_transactions import long_transactions
from pgherd.client.session import Session
from pgherd.client.views.members import Members, look, readable
from pgherd.client.views.overview import find
from pgherd.errors import Overloaded, PgherdError, Unreachable
from pgherd.facts.operations import PostgresOperation
from pgherd.kube.resources import POSTGRES_OPERATIONS
from pgherd.plan.operations.steps import ForOperation
from pgherd.plan.steps import Impact

PAUSE = 0.3
"""Seconds between two looks."""
TAKEN_UP_WITHIN = 20.0
"""Seconds after which an operation that no operator has looked at is worth a word."""

WHO_WAITS = "While writes pause, clients of the pooler wait, and all other sessions end."
CONSEQUENCES = {
    "Switchover": "Sessions to the primary end; writes stop for some seconds.",
    "Restart": "Sessions to the members that restart end; for the primary writes stop meanwhile.",
    "Reload": "Nobody notices, unless the configuration itself changed.",
    "Rebuild": "Its data are thrown away and copied anew; there is one healthy copy less meanwhile.",
    "Pause": "Nobody takes over when the primary fails, until pgherd resume.",
    "Resume": "Patroni decides again who leads.",
    "Revert": f"What was written since the upgrade or restore is lost. {WHO_WAITS}",
    "Confirm": "The data from before the upgrade or restore are removed; only the archive leads back then.",
    "Move": "One after another, members get an empty volume and copy the data; writes stop for some seconds once.",
    "Backup": "Nobody notices but the disk of the member that makes it.",
    "Rotate": (
        "Open connections continue. If the role keeps its name, the next login needs the new password from the Secret; "
        "otherwise the former login works until it is removed."
    ),
}

ENDS_SESSIONS = frozenset({"Switchover", "Restart", "Revert", "Move"})


@dataclass(frozen=True)
class OperationRequest:
    """What a person asks for. ``to`` and ``member`` are numbers or names of members; what is empty is left open."""

    action: str
    to: str = ""
    member: str = ""
    role: str = ""
    yes: bool = False
    wait: bool = True
    dry_run: bool = False


async def ask(invocation: Invocation, name: str, request: OperationRequest) -> None:
    """Ask for the operation, and return when it has ended. Raises PgherdError with the reason when it fails."""
    async with invocation.session() as session:
        await find(session, name)
        members = await look(session, name)
        to = members.find(request.to).name if request.to else ""
        member = members.find(request.member).name if request.member else ""
        part = f"member {member} of" if member else f"role {request.role} of" if request.role else ""
        subject = " ".join(filter(None, (part, f"postgresql {session.namespace}/{name}")))
        target = f" to {to}" if to else ""
        if request.action in ENDS_SESSIONS and not request.yes:
            for sentence in await long_transactions(session, members):
                output.note(sentence, style="yellow")
        manifest = requests.wish(session, name, request.action, {"to": to, "member": member, "role": request.role})
        if request.dry_run:
            is_possible = await _foretell(session, name, manifest)
            if request.action == "Failover" and is_possible:
                output.say(_loss(members, to))
            return
        consequence = _loss(members, to) if request.action == "Failover" else CONSEQUENCES[request.action]
        confirm(f"{request.action} of {subject} on {session.server}{target}? {consequence}", yes=request.yes)
        operation = await requests.request(session, name, manifest)
        output.note(f"PostgresOperation {operation.metadata.name} asks the operator for it")
        if request.action == "Rotate" and request.yes:
            output.note(consequence)  # no question was shown, and the effect comes hours later
        if request.wait:
            await follow(session, operation)


async def _foretell(session: Session, name: str, manifest: Mapping[str, Any]) -> bool:
    """Print the steps that the operation would bring, and nothing is asked for. False if it would do nothing."""
    from pgherd.client.views.preview import Supposition, look_ahead

    operation = requests.as_operation(manifest)
    ahead = (await look_ahead(session, name, "", Supposition(operation=operation))).forecast
    written = f"{POSTGRES_OPERATIONS.kind}/{operation.metadata.name}"
    does_something = False
    for step in (item.step for item in ahead.steps):
        own = isinstance(step, ForOperation) and step.operation == operation.metadata.name
        # A rotation is begun by the operation, and carried on by the operator as any other one.
        if own or (operation.spec.action == "Rotate" and step.subject != written):
            does_something = True
            output.say(f"{step.describe()}{'' if step.impact is Impact.NONE else f'   [{step.impact}]'}")
    outcomes = [item.step.reason for item in ahead.steps if item.step.subject == written]
    output.say(f"outcome: {outcomes[-1] if outcomes else 'not known'}")
    return does_something


def _loss(members: Members, to: str) -> str:
    """What a failover gives up, as far as the members' last words tell."""
    positions = {row.name: row.position for row in members.rows if row.position is not None}
    chosen, ahead = positions.get(to), max(positions.items(), key=lambda entry: entry[1], default=None)
    if chosen is None or ahead is None:
        return f"How much {to} lacks is not known: what it does not have is lost."
    if ahead[1] <= chosen:
        return f"No member is known to have more than {to}; what only a lost member has is lost."
    return f"{to} lacks {readable(ahead[1] - chosen)} that {ahead[0]} has: they are lost."


async def follow(session: Session, operation: PostgresOperation) -> PostgresOperation:
    """Print how far it is, until it has ended: as it was then. Raises PgherdError with the reason when it fails."""
    what = "the check" if operation.spec.arguments.get("check") else operation.spec.action
    shown = f"pgherd status {operation.spec.cluster} -n {session.namespace} shows how far it is"
    with leaving(f"{what} goes on without this command; {shown}"):
        return await _follow(session, operation)


async def _follow(session: Session, operation: PostgresOperation) -> PostgresOperation:
    loop = asyncio.get_running_loop()
    message, begin, warned = "", loop.time(), False
    while True:
        try:
            async for present in requests.progress(session, operation):
                status = present.status
                if status.message and status.message != message:
                    message = status.message
                    output.note(f"  {message}")
                if not status.phase and not warned and loop.time() > begin + TAKEN_UP_WITHIN:
                    warned = True
                    output.note("  no operator has taken it up yet. Cure: pgherd doctor", style="yellow")
                await asyncio.sleep(0 if present.is_finished else PAUSE)
            break
        except (Unreachable, Overloaded):
            await asyncio.sleep(PAUSE)
    if present.status.phase != "Succeeded":
        raise PgherdError(f"{present.spec.action} failed: {present.status.message}")
    output.say(f"{present.spec.action}: {present.status.message}, {loop.time() - begin:.1f} s after the request")
    return present
