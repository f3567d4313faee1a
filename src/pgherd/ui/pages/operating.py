"""Switchover, restart and their sisters: what clients will notice, and then the word to the operator."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.client.manifests.apply import change
from pgherd.client.operations import requests
from pgherd.client.operations.requests import go_on
from pgherd.client.views.members import Members, look
from pgherd.client.views.overview import find
from pgherd.client.views.preview import Supposition, look_ahead
from pgherd.errors import NotFound
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.foretold import foretold
from pgherd.ui.visit import Page, Visit, address, go_to


@dataclass(frozen=True)
class Operation:
    """``title`` as on a button. ``argument``: what its page asks for besides; it may be left open unless ``needed``."""

    title: str
    consequence: str
    argument: str = ""
    needed: bool = False

    def button(self, value: str) -> str:
        """It names the member: who has chosen another one since the plan was made has not seen what that brings."""
        member = {"to": f" to {value}", "member": f" {value}"}.get(self.argument, "") if value else ""
        return f"{self.title}{member} now"


OPERATIONS: Mapping[str, Operation] = {
    "switchover": Operation("Switch over", "Another member takes over in good order.", "to"),
    "restart": Operation("Restart", "PostgreSQL ends and starts again, replicas first.", "member"),
    "reload": Operation("Reload", "The servers read their configuration again.", "member"),
    "rebuild": Operation("Rebuild", "The data of one member are thrown away and copied anew.", "member", needed=True),
    "pause": Operation("Pause", "Nobody takes over when the primary fails, until you resume."),
    "resume": Operation("Resume", "Patroni decides again who leads."),
    "backup": Operation("Back up", "A member makes a full base backup; only its disk notices."),
    "rotate": Operation("Rotate the password", "Programs read the new one from the Secret.", "role"),
}


async def operation(visit: Visit) -> Page:
    """What will clients notice? Asked for by a form, it is done."""
    word = visit.request.path_params["action"]
    if word not in OPERATIONS:
        raise NotFound(f"there is no page {visit.request.url.path}", code=404)
    session, key, wanted = visit.session, visit.key, OPERATIONS[word]
    await find(session, key.name)
    value = visit.query(wanted.argument) if wanted.argument else ""
    choices = _choices(await look(session, key.name), wanted) if wanted.argument in ("to", "member") else []
    content = {"key": key, "word": word, "operation": wanted, "value": value, "choices": choices}
    content["offers"] = await visit.offers()
    option = "--to " if wanted.argument == "to" else ""
    content["command"] = " ".join(
        filter(None, (f"pgherd {word} {key.name}", value and option + value, f"-n {key.namespace}"))
    )
    if wanted.needed and value not in choices:
        return Page("operation.html", {**content, "steps": None}, key)
    manifest = requests.wish(session, key.name, word.capitalize(), {wanted.argument: value} if value else {})
    if visit.request.method == "POST":
        await requests.request(session, key.name, manifest)
        return go_to(address(key, "/history"))
    ahead = await look_ahead(session, key.name, "", Supposition(operation=requests.as_operation(manifest)))
    return Page("operation.html", {**content, **foretold(key, ahead)}, key)


def _choices(members: Members, wanted: Operation) -> list[str]:
    """Nobody hands the leadership to the member that has it, or copies the primary from itself."""
    replicas_only = wanted.argument == "to" or wanted.needed
    return [row.name for row in members.rows if not (replicas_only and row.leads)]


async def now(visit: Visit) -> Page:
    """What waits for a maintenance window, or for other clusters, and what would come if it went on now."""
    session, key = visit.session, visit.key
    if visit.request.method == "POST":
        await go_on(session, await find(session, key.name))
        return go_to(address(key, "/history"))
    ahead = await look_ahead(session, key.name, "", Supposition(now=True))
    content: dict[str, Any] = {"word": "now", "operation": Operation("Go on", "Nothing waits for its window any more.")}
    content |= {"value": "", "choices": [], "offers": await visit.offers()}
    content["command"] = f"pgherd now {key.name} -n {key.namespace}"
    return Page("operation.html", {**content, **foretold(key, ahead)}, key)


async def wake(visit: Visit) -> Page:
    """The steps that start a hibernated cluster."""
    session, key = visit.session, visit.key
    patch = {"spec": {"hibernated": None}}
    if visit.request.method == "POST":
        await change(session.kube, POSTGRESQLS.at(*key), patch, await find(session, key.name))
        return go_to(address(key))
    ahead = await look_ahead(session, key.name, "", Supposition(patch=patch))
    content: dict[str, Any] = {"word": "wake", "operation": Operation("Wake", "The members start with their data.")}
    content |= {"value": "", "choices": [], "offers": await visit.offers()}
    content["command"] = f"pgherd wake {key.name} -n {key.namespace}"
    return Page("operation.html", {**content, **foretold(key, ahead)}, key)
