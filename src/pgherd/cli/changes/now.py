"""``pgherd now``: runs changes that are waiting for a maintenance window or for approval."""

from __future__ import annotations

from pgherd.cli.changes.awaiting import await_changes, record
from pgherd.cli.changes.plan import PlanOptions, show_one
from pgherd.cli.changes.set_fields import ChangeOptions
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import note, results, say
from pgherd.client.operations.windows import open_window
from pgherd.client.results.changes import ObjectChange, Outcome
from pgherd.client.session import Session
from pgherd.client.settings import UnknownSettings
from pgherd.client.views.overview import find


async def run_pending(invocation: Invocation, name: str, options: ChangeOptions) -> None:
    """Show the steps, ask for confirmation, and approve them."""
    with results(options.form) as recorded:
        async with invocation.session() as session:
            made = record(recorded, await _approve(session, name, options))
        if options.wait:
            await await_changes(invocation, [made], options.timeout, recorded)


async def _approve(session: Session, name: str, options: ChangeOptions) -> ObjectChange:
    resource = await find(session, name)
    try:
        plan = await show_one(session, name, PlanOptions(now=True))
    except UnknownSettings as error:
        if options.dry_run:
            raise
        note(f"cannot preview the pending steps: {error}", style="yellow")
        plan = None
    outcome = Outcome.CHANGED if plan is None or plan.steps else Outcome.UNCHANGED
    if outcome is Outcome.CHANGED and not options.dry_run:
        if plan is None or plan.impacts:
            confirm(f"Run these steps now in {session.namespace}/{name} on {session.server}?", yes=options.yes)
        until = await open_window(session, resource)
        say(f"postgresqls.acid.zalan.do/{name}: maintenance windows are ignored until {until}")
    return ObjectChange(session.namespace, name, outcome, dry_run=options.dry_run, plan=plan)
