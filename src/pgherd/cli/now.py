"""``pgherd now``: runs changes that are waiting for a maintenance window or for approval."""

from __future__ import annotations

from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import say
from pgherd.cli.plan import PlanOptions, show_one
from pgherd.client.operations.windows import open_window
from pgherd.client.views.overview import find


async def run_pending(invocation: Invocation, name: str, *, yes: bool, dry_run: bool) -> None:
    """Show the steps, ask for confirmation, and approve them."""
    async with invocation.session() as session:
        resource = await find(session, name)
        facts = await show_one(session, name, PlanOptions(now=True))
        if dry_run or not facts["steps"]:
            return
        if facts["impacts"]:
            confirm(f"Run these steps now in {session.namespace}/{name} on {session.server}?", yes=yes)
        until = await open_window(session, resource)
    say(f"postgresqls.acid.zalan.do/{name}: maintenance windows are ignored until {until}")
