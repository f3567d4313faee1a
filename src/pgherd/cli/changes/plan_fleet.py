"""``pgherd plan -A``: the steps for every cluster, and what a change to pgherd's image means for it."""

from __future__ import annotations

from typing import Any

from pgherd.cli import output
from pgherd.cli.changes.plan import PlanOptions, facts_of, is_held_back, print_plan
from pgherd.cli.invocation import Invocation
from pgherd.client.session import Session
from pgherd.client.views.image_change import image_change
from pgherd.client.views.preview import Scenario, preview_cluster
from pgherd.errors import PgherdError
from pgherd.kube.resources import POSTGRESQLS


async def show(invocation: Invocation, name: str, options: PlanOptions) -> None:
    """Print each cluster, or those with this name. Raises PgherdError at the end if one is unreadable or held back."""
    previews = []
    async with invocation.session() as session:
        for cluster in await session.kube.list(POSTGRESQLS):
            if name in ("", cluster.metadata.name):
                its_session = session.in_namespace(cluster.metadata.namespace)
                previews.append(await _preview(its_session, cluster.metadata.name, options))
                if not options.form.for_programs:
                    _print(previews[-1], options)
    if options.form.for_programs:
        output.data(previews, options.form)
    elif not previews:
        output.say("no clusters")
    if unread := [preview["cluster"] for preview in previews if preview["error"]]:
        raise PgherdError(f"the preview is incomplete for {', '.join(unread)}")
    if held := [preview["cluster"] for preview in previews if is_held_back(preview["plan"])]:
        raise PgherdError(f"changes are held back for {', '.join(held)}")


async def _preview(session: Session, name: str, options: PlanOptions) -> dict[str, Any]:
    preview: dict[str, Any] = {"cluster": f"{session.namespace}/{name}", "plan": None, "image": [], "error": ""}
    try:
        result = await preview_cluster(session, name, options.configuration, Scenario(now=options.now))
        preview["plan"] = await facts_of(session, result, options)
        async for sentence in image_change(session, name):
            preview["image"].append(sentence)
    except PgherdError as error:
        preview["error"] = str(error)
    return preview


def _print(preview: dict[str, Any], options: PlanOptions) -> None:
    output.say(preview["cluster"], style="bold")
    if preview["plan"]:
        print_plan(preview["plan"], options)
    for sentence in preview["image"]:
        output.say(f"new image   {sentence}")
    if preview["error"]:
        output.say(f"error       {preview['error']}", style="red")
    output.say()
