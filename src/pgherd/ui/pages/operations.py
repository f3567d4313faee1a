"""Pages that preview and request operations such as a switchover or restart."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from typing import Any

from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.operations import requests
from pgherd.client.operations.windows import open_window
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.preview import Scenario, preview_cluster
from pgherd.errors import NotFound
from pgherd.fields.operation_kinds import KINDS
from pgherd.fields.stops import stop_of
from pgherd.ui.forecast_view import forecast_view
from pgherd.ui.page_request import Page, PageRequest, address, go_to


@dataclass(frozen=True)
class Operation:
    """An operation's texts and its ``argument``, which is optional unless ``needed``."""

    title: str
    consequence: str
    argument: str = ""
    needed: bool = False
    action: str = ""

    @property
    def offer(self) -> str:
        """A page without an action edits the manifest."""
        return "operate" if self.action else "edit"

    def button(self, value: str) -> str:
        """Return the button label. It names the previewed member, in case the selection has changed since."""
        member = {"to": f" to {value}", "member": f" {value}"}.get(self.argument, "") if value else ""
        return f"{self.title}{member} now"


OPERATIONS = {
    action.lower(): Operation(
        kind.button,
        f"{kind.description} {kind.consequence}".strip(),
        next(iter(kind.arguments), ""),
        bool(kind.required),
        action,
    )
    for action, kind in KINDS.items()
    if kind.button
}


async def operation(request: PageRequest) -> Page:
    """Preview the operation (GET) or request it (POST)."""
    word = request.http.path_params["action"]
    if word not in OPERATIONS:
        raise NotFound(f"there is no page {request.http.url.path}", code=404)
    session, key, form = request.session, request.key, OPERATIONS[word]
    await find(session, key.name)
    value = request.query(form.argument) if form.argument else ""
    choices = _choices(await read_members(session, key.name), form) if form.argument in ("to", "member") else []
    content = {"key": key, "word": word, "operation": form, "value": value, "choices": choices}
    content["offers"] = await request.offers()
    option = "--to " if form.argument == "to" else ""
    content["command"] = " ".join(
        filter(None, (f"pgherd {word} {key.name}", value and option + shlex.quote(value), f"-n {key.namespace}"))
    )
    if form.needed and value not in choices:
        return Page("operation.html", {**content, "steps": None}, key)
    manifest = await requests.operation_manifest(
        session, key.name, form.action, {form.argument: value} if value else {}
    )
    if request.http.method == "POST":
        await requests.request(session, key.name, manifest)
        return go_to(address(key, "/history"))
    ahead = await preview_cluster(session, key.name, "", Scenario(operation=requests.as_operation(manifest)))
    return Page("operation.html", {**content, **forecast_view(key, ahead)}, key)


def _choices(members: Members, form: Operation) -> list[str]:
    """List the eligible members. The primary cannot be a switchover target or be rebuilt."""
    replicas_only = form.argument == "to" or form.needed
    return [row.name for row in members.rows if not (replicas_only and row.leads)]


async def now(request: PageRequest) -> Page:
    """Preview (GET) or start (POST) the changes that wait for a maintenance window or rollout slot."""
    session, key = request.session, request.key
    if request.http.method == "POST":
        await open_window(session, await find(session, key.name))
        return go_to(address(key, "/history"))
    ahead = await preview_cluster(session, key.name, "", Scenario(now=True))
    content: dict[str, Any] = {"word": "now", "operation": Operation("Proceed", "Pending changes run immediately.")}
    content |= {"value": "", "choices": [], "offers": await request.offers()}
    content["command"] = f"pgherd now {key.name} -n {key.namespace}"
    return Page("operation.html", {**content, **forecast_view(key, ahead)}, key)


async def wake(request: PageRequest) -> Page:
    """Preview (GET) or request (POST) the start of a cluster that is hibernated or scaled to zero."""
    session, key = request.session, request.key
    resource = await find(session, key.name)
    if (stop := stop_of(key.name, resource["spec"])) is None:
        return go_to(address(key))
    patch = {"spec": dict(stop.start)}
    edit = ManifestEdit(session, resource, patch)
    if request.http.method == "POST":
        await edit.send(as_seen=True)
        return go_to(address(key))
    ahead = await preview_cluster(session, key.name, "", Scenario(patch=patch))
    is_scaled = "numberOfInstances" in stop.start
    effect = "One member starts with its data." if is_scaled else "The members start with their data."
    content: dict[str, Any] = {"word": "wake", "operation": Operation("Wake", effect)}
    content |= {"value": "", "choices": [], "offers": await request.offers()}
    content["undone"] = edit.warning
    content["command"] = f"{stop.start_command} -n {key.namespace}"
    return Page("operation.html", {**content, **forecast_view(key, ahead)}, key)
