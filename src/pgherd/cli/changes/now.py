"""``pgherd now``: runs changes that are waiting for a maintenance window or for approval."""

from __future__ import annotations

from pgherd.cli.changes.plan import PlanOptions, show_one
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import note, say
from pgherd.client.operations.windows import open_window
from pgherd.client.settings import UnknownSettings
from pgherd.client.views.overview import find


async def run_pending(invocation: Invocation, name: str, *, yes: bool, dry_run: bool) -> None:
    """Show the steps, ask for confirmation, and approve them."""
    async with invocation.session() as session:
        resource = await find(session, name)
        try:
            plan = await show_one(session, name, PlanOptions(now=True))
        except UnknownSettings as error:
            if dry_run:
                raise
            note(f"cannot preview the pending steps: {error}", style="yellow")
            plan = None
        if dry_run or (plan is not None and not plan.steps):
            return
        if plan is None or plan.impacts:
            confirm(f"Run these steps now in {session.namespace}/{name} on {session.server}?", yes=yes)
        until = await open_window(session, resource)
    say(f"postgresqls.acid.zalan.do/{name}: maintenance windows are ignored until {until}")
