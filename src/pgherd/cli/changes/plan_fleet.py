"""``pgherd plan -A`` and ``-l``: the steps for every cluster, and what a change to pgherd's image means for it."""

from __future__ import annotations

from pgherd.cli import output
from pgherd.cli.changes.plan import PlanOptions, print_plan, read_plan
from pgherd.cli.invocation import Invocation
from pgherd.cli.selection import ClusterSelection
from pgherd.client.results.plans import FleetPlan
from pgherd.client.session import Session
from pgherd.client.views.image_change import image_change
from pgherd.client.views.preview import Scenario
from pgherd.errors import PgherdError


async def show(invocation: Invocation, selection: ClusterSelection, name: str, options: PlanOptions) -> None:
    """Print each cluster, or those with this name. Raises PgherdError at the end if one is unreadable or held back."""
    previews = []
    async with invocation.session() as session:
        for cluster in await (selection.require if selection.labels else selection.read)(session):
            metadata = cluster["metadata"]
            if name in ("", metadata["name"]):
                previews.append(await _preview(session.in_namespace(metadata["namespace"]), metadata["name"], options))
                if not options.form.for_programs:
                    with output.about_cluster(metadata["namespace"], metadata["name"]):
                        _print(previews[-1], options)
    output.result(previews, options.form)
    if not previews:
        output.say("no clusters")
    if unread := [preview.cluster for preview in previews if preview.error]:
        raise PgherdError(f"the preview is incomplete for {', '.join(unread)}")
    if held := [preview.cluster for preview in previews if preview.plan and preview.plan.is_held_back]:
        raise PgherdError(f"changes are held back for {', '.join(held)}")


async def _preview(session: Session, name: str, options: PlanOptions) -> FleetPlan:
    preview = FleetPlan(f"{session.namespace}/{name}")
    try:
        preview.plan = await read_plan(session, name, options, Scenario(now=options.now))
        async for sentence in image_change(session, name):
            preview.image += (sentence,)
    except PgherdError as error:
        preview.error = str(error)
    return preview


def _print(preview: FleetPlan, options: PlanOptions) -> None:
    output.say(preview.cluster, style="bold")
    if preview.plan:
        print_plan(preview.plan, options)
    for sentence in preview.image:
        output.say(f"new image   {sentence}")
    if preview.error:
        output.say(f"error       {preview.error}", style="red")
    output.say()
