"""Pages that preview and request operations such as a switchover or restart."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.client.manifests.apply import change
from pgherd.client.operations import requests
from pgherd.client.operations.windows import open_window
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.preview import Scenario, preview_cluster
from pgherd.errors import NotFound
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.forecast_view import forecast_view
from pgherd.ui.page_request import Page, PageRequest, address, go_to


@dataclass(frozen=True)
class Operation:
    """An operation's texts and its ``argument``, which is optional unless ``needed``."""

    title: str
    consequence: str
    argument: str = ""
    needed: bool = False

    def button(self, value: str) -> str:
        """Return the button label. It names the previewed member, in case the selection has changed since."""
        member = {"to": f" to {value}", "member": f" {value}"}.get(self.argument, "") if value else ""
        return f"{self.title}{member} now"


OPERATIONS: Mapping[str, Operation] = {
    "switchover": Operation("Switch over", "A replica becomes the primary without data loss.", "to"),
    "restart": Operation("Restart", "PostgreSQL restarts, replicas first.", "member"),
    "reload": Operation("Reload", "The servers read their configuration again.", "member"),
    "rebuild": Operation("Rebuild", "One member's data is discarded and copied again.", "member", needed=True),
    "pause": Operation("Pause", "Automatic failover is disabled until you resume."),
    "resume": Operation("Resume", "Automatic failover is enabled again."),
    "backup": Operation("Back up", "A member takes a full base backup, which only adds disk load."),
    "rotate": Operation("Rotate the password", "Applications must read the new password from the Secret.", "role"),
}


async def operation(request: PageRequest) -> Page:
    """Preview the operation (GET) or request it (POST)."""
    word = request.http.path_params["action"]
    if word not in OPERATIONS:
        raise NotFound(f"there is no page {request.http.url.path}", code=404)
    session, key, action = request.session, request.key, OPERATIONS[word]
    await find(session, key.name)
    value = request.query(action.argument) if action.argument else ""
    choices = _choices(await read_members(session, key.name), action) if action.argument in ("to", "member") else []
    content = {"key": key, "word": word, "operation": action, "value": value, "choices": choices}
    content["offers"] = await request.offers()
    option = "--to " if action.argument == "to" else ""
    content["command"] = " ".join(
        filter(None, (f"pgherd {word} {key.name}", value and option + value, f"-n {key.namespace}"))
    )
    if action.needed and value not in choices:
        return Page("operation.html", {**content, "steps": None}, key)
    manifest = requests.operation_manifest(
        session, key.name, word.capitalize(), {action.argument: value} if value else {}
    )
    if request.http.method == "POST":
        await requests.request(session, key.name, manifest)
        return go_to(address(key, "/history"))
    ahead = await preview_cluster(session, key.name, "", Scenario(operation=requests.as_operation(manifest)))
    return Page("operation.html", {**content, **forecast_view(key, ahead)}, key)


def _choices(members: Members, action: Operation) -> list[str]:
    """List the eligible members. The primary cannot be a switchover target or be rebuilt."""
    replicas_only = action.argument == "to" or action.needed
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
    """The steps that start a hibernated cluster."""
    session, key = request.session, request.key
    patch = {"spec": {"hibernated": None}}
    if request.http.method == "POST":
        await change(session.kube, POSTGRESQLS.at(*key), patch, await find(session, key.name))
        return go_to(address(key))
    ahead = await preview_cluster(session, key.name, "", Scenario(patch=patch))
    content: dict[str, Any] = {"word": "wake", "operation": Operation("Wake", "The members start with their data.")}
    content |= {"value": "", "choices": [], "offers": await request.offers()}
    content["command"] = f"pgherd wake {key.name} -n {key.namespace}"
    return Page("operation.html", {**content, **forecast_view(key, ahead)}, key)
