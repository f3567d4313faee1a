"""``pgherd cancel`` and ``pgherd terminate``: show a session, ask for confirmation, and signal it."""

from __future__ import annotations

from pgdiagnosis.units import duration
from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.client.operations.sessions import Signal as Signal
from pgherd.client.operations.sessions import find_target, send
from pgherd.errors import PgherdError


async def signal(
    invocation: Invocation, name: str, place: tuple[str, int], what: Signal, *, yes: bool, form: Format
) -> None:
    """Signal the session at ``place``, which is (member, PID)."""
    async with invocation.session() as session:
        target = await find_target(session, name, *place)
        if obstacle := target.obstacle(what):
            raise PgherdError(obstacle)
        found = target.session
        details = {
            "application": found.application,
            "role": found.role,
            "database": found.database,
            "state": f"{found.state} for {duration(found.state_age)}",
            "statement": found.query,
        }
        output.heading(f"session {found.pid} on {target.member}", {k: output.one_line(v) for k, v in details.items()})
        confirm(f"{what.consequence} Continue on {session.server}?", yes=yes)
        sent = await send(session, target, what)
    if sent.not_recorded:
        output.warn(sent.not_recorded)
    output.say(f"session {found.pid}: {'statement cancelled' if what is Signal.CANCEL else 'terminated'}")
    output.result(sent, form)
