"""Pages that preview an operation or a small edit of the manifest, and then request it.

Invariant: the preview's form carries the request. It is refused if the cluster is no longer the one that was shown.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.objects import Object
from pgherd.client.operations import requests
from pgherd.client.operations.windows import open_window
from pgherd.client.recovery.previous_data import Paragraph, kept_identifiers, rollback_outlook
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.views.preview import Scenario, preview_cluster
from pgherd.errors import Conflict, NotFound
from pgherd.fields.operation_kinds import KINDS
from pgherd.fields.operation_stages import stage_of
from pgherd.fields.stops import stop_of
from pgherd.kube.client import Preconditions
from pgherd.kube.resources import POSTGRES_OPERATIONS
from pgherd.ui.forecast_view import forecast_view
from pgherd.ui.page_request import Page, PageRequest, address, go_to

ACTIONS = {action.lower(): action for action, kind in KINDS.items() if kind.button}
"""The operations whose pages need at most a member or a role, by address."""
TITLES = {"Restore": "Restore in place", "Revert": "Roll back", "Confirm": "Delete the previous data"}


@dataclass(frozen=True)
class Proposal:
    """What a page asks the user to confirm. Its form posts the fields ``sent`` to the address ``word``."""

    word: str
    title: str
    consequence: str
    command: Sequence[str]
    offer: str = "operate"
    sent: Mapping[str, str] = field(default_factory=dict)
    subject: str = ""
    """Follows the title on the button."""
    paragraphs: Sequence[Paragraph] = ()
    choices: Sequence[tuple[str, str, bool]] = ()
    """Other proposals of this page: each has a label and a query, and the last value is true for this one."""
    refusal: str = ""
    undone: str = ""
    is_destructive: bool = False


async def propose(request: PageRequest, proposal: Proposal, scenario: Scenario | None, seen: str = "") -> Page:
    """Show a proposal with its forecast. ``seen`` identifies what the request is valid for."""
    key, offers = request.key, await request.offers()
    content = {"key": key, "proposal": proposal, "seen": seen, "steps": None, "promise": f"{proposal.title}?"}
    content["command"] = shlex.join([*proposal.command, "-n", key.namespace])
    if obstacle := proposal.refusal or offers.obstacles.get(proposal.offer):
        content["promise"] = f"This cannot be done: {obstacle}."
    elif scenario is not None:
        content |= forecast_view(key, await preview_cluster(request.session, key.name, "", scenario))
    content["reason"] = proposal.refusal or offers.reason(proposal.offer) or content.get("refused", "")
    return Page("operation.html", content, key)


async def propose_operation(request: PageRequest, action: str, proposal: Proposal) -> Page:
    """Show the forecast of an operation with the arguments ``proposal.sent``."""
    manifest = await requests.operation_manifest(request.session, request.key.name, action, proposal.sent)
    manifest["metadata"]["name"] = f"{request.key.name}-{action.lower()}-…"  # the request will complete it
    scenario = Scenario(operation=requests.as_operation(manifest))
    return await propose(request, proposal, scenario, manifest["spec"]["manifestUid"])


async def operation(request: PageRequest) -> Page:
    """Preview a switchover, a restart or another operation with at most one argument."""
    word, name = request.http.path_params["action"], request.key.name
    kind = KINDS[action := _action(word, ACTIONS)]
    await find(request.session, name)
    argument = next((one for one in ("to", "member", "role") if one in kind.arguments), "")
    value, choices = request.query(argument), []
    if argument in ("to", "member"):
        # The primary cannot be a switchover's target, or be rebuilt.
        rows = (await read_members(request.session, name)).rows
        members = [row.name for row in rows if not (row.leads and (argument == "to" or kind.required))]
        value = value or (members[0] if kind.required and members else "")
        default = {} if kind.required else {"": "the best candidate" if argument == "to" else "all members"}
        labels = default | dict(zip(members, members, strict=True))
        choices = [(label, f"{argument}={one}", one == value) for one, label in labels.items()]
    words = [*(["--to"] if argument == "to" else []), value] if value else []
    proposal = Proposal(
        word,
        kind.button,
        kind.consequence or kind.description,
        ["pgherd", word, name, *words],
        offer=_offer(action),
        sent={argument: value} if value else {},
        subject=value and {"to": f"to {value}", "role": f"of {value}"}.get(argument, value),
        choices=choices,
        refusal="the cluster has no replica" if kind.required and not value else "",
    )
    return await propose_operation(request, action, proposal)


async def roll_back(request: PageRequest) -> Page:
    """Preview the return to the data from before an upgrade or a restore."""
    name = request.key.name
    await find(request.session, name)
    outlook = await rollback_outlook(request.session, name, await read_members(request.session, name))
    if outlook.problem:
        request.unread.add("changes of the schema", outlook.problem)
    consequence, command = outlook.consequence or KINDS["Revert"].consequence, ["pgherd", "restore", name, "--back"]
    proposal = Proposal("revert", TITLES["Revert"], consequence, command, sent=outlook.preconditions)
    proposal = replace(proposal, paragraphs=outlook.paragraphs, is_destructive=True)
    return await propose_operation(request, "Revert", proposal)


async def confirm(request: PageRequest) -> Page:
    """Preview the deletion of the previous data, or of the copy of diverged commits that the URL names."""
    name, diverged = request.key.name, request.query("diverged")
    await find(request.session, name)
    kept = kept_identifiers(await read_members(request.session, name, ask_patroni=False))
    command = ["pgherd", "restore", name, "--confirm"]
    proposal = Proposal("confirm", TITLES["Confirm"], KINDS["Confirm"].consequence, command, sent={"identifier": kept})
    if diverged:
        loss = f"The commits in {diverged} are deleted for good. The data that the cluster serves stays."
        proposal = Proposal("confirm", "Delete the commits", loss, [*command, "--diverged", diverged])
        proposal = replace(proposal, sent={"diverged": diverged})
    return await propose_operation(request, "Confirm", replace(proposal, is_destructive=True))


async def operate(request: PageRequest) -> Page:
    """Request the operation that a preview has shown."""
    action = _action(request.http.path_params["action"], {**ACTIONS, **{one.lower(): one for one in TITLES}})
    key, form = request.key, await request.http.form()
    arguments = {name: str(form.get(name, "")) for name in KINDS[action].arguments}
    manifest = await requests.operation_manifest(request.session, key.name, action, arguments)
    if obstacle := (await request.offers()).obstacles.get(_offer(action)):
        raise Conflict(f"{key}: nothing was requested, because {obstacle}", code=409)
    await _require_seen(request, manifest["spec"]["manifestUid"])
    name = await request.operate(manifest)
    return go_to(
        address(key, f"/history?operation={name}"), f"Requested: {TITLES.get(action) or KINDS[action].button}."
    )


async def cancel(request: PageRequest) -> Page:
    """Say what cancelling an operation does (GET), or delete it (POST)."""
    key, name = request.key, request.query("operation")
    found = next(
        (one for one in await requests.of_cluster(request.session, key.name) if one.metadata.name == name), None
    )
    if found is None:
        raise NotFound(f"{key} has no operation {name!r}. It may have been cancelled", code=404)
    stage = stage_of(found.spec.action, found.status.stage)
    effect = stage.cancelling if found.stage else "It has not begun, so nothing changes."
    is_over = found.is_finished or (found.stage and stage.is_irreversible)
    refusal = f"it is too late: {found.status.message}" if is_over else ""
    if found.runs_beside_queue:
        return go_to(address(key, f"/{found.spec.action.lower()}/cancel"))
    if request.http.method == "POST" and not refusal:
        await _require_seen(request, found.metadata.uid)
        await request.kube.delete(POSTGRES_OPERATIONS.at(key.namespace, name), Preconditions(uid=found.metadata.uid))
        return go_to(address(key, "/history"), f"{name} was cancelled. {effect}")
    command = ["kubectl", "delete", "pgop", name]
    proposal = Proposal(f"cancel?operation={name}", f"Cancel {name}", effect, command, "cancel", refusal=refusal)
    state = Paragraph(f"{found.spec.action}, {found.status.phase or 'Pending'}. {found.status.message}")
    return await propose(request, replace(proposal, paragraphs=[state]), None, found.metadata.uid)


async def now(request: PageRequest) -> Page:
    """Preview (GET) or start (POST) the changes that wait for a maintenance window or rollout slot."""
    key, resource = request.key, await find(request.session, request.key.name)
    if request.http.method == "POST":
        await _require_seen(request, _revision(resource))
        await open_window(request.session, resource)
        return go_to(address(key, "/history"), "The pending changes run now.")
    proposal = Proposal("now", "Proceed", "Pending changes run immediately.", ["pgherd", "now", key.name], "edit")
    return await propose(request, proposal, Scenario(now=True), _revision(resource))


async def hibernate(request: PageRequest) -> Page:
    """Preview (GET) or request (POST) the stop of all members."""
    name, resource = request.key.name, await find(request.session, request.key.name)
    effect = "All pods stop. The volumes, the Secrets and the archive are kept."
    refusal = "the cluster is hibernated" if resource["spec"].get("hibernated") else ""
    proposal = Proposal("hibernate", "Hibernate", effect, ["pgherd", "hibernate", name], refusal=refusal)
    return await edit(request, resource, {"hibernated": True}, proposal, f"{name} is being hibernated.")


async def wake(request: PageRequest) -> Page:
    """Preview (GET) or request (POST) the start of a cluster that is hibernated or scaled to zero."""
    name, resource = request.key.name, await find(request.session, request.key.name)
    if (stop := stop_of(name, resource["spec"])) is None:
        return go_to(address(request.key))
    is_scaled = "numberOfInstances" in stop.start
    effect = "One member starts with its data." if is_scaled else "The members start with their data."
    proposal = Proposal("wake", "Wake", effect, stop.start_command.split())
    return await edit(request, resource, stop.start, proposal, f"The start of {name} was requested.")


async def edit(request: PageRequest, resource: Object, fields: Object, proposal: Proposal, done: str) -> Page:
    """Preview (GET) or send (POST) a merge patch of the spec. Overview then shows the confirmation ``done``."""
    change = ManifestEdit(request.session, resource, {"spec": dict(fields)})
    if request.http.method == "POST" and not proposal.refusal:
        await _require_seen(request, _revision(resource))
        await change.send(as_seen=True)
        return go_to(address(request.key), done)
    proposal = replace(proposal, offer="edit", undone=change.warning)
    return await propose(request, proposal, Scenario(patch=change.patch), _revision(resource))


def _action(word: str, actions: Mapping[str, str]) -> str:
    if word not in actions:
        raise NotFound(f"a cluster has no page {word!r}", code=404)
    return actions[word]


def _offer(action: str) -> str:
    return "backup" if action == "Backup" else "operate"


def _revision(resource: Object) -> str:
    return f"{resource['metadata']['uid']}/{resource['metadata']['generation']}"


async def _require_seen(request: PageRequest, present: str) -> None:
    if (await request.http.form()).get("seen") != present:
        problem = f"{request.key} has changed since the preview, so nothing was requested"
        raise Conflict(f"{problem}. To fix: go back, and reload that page", code=409)
