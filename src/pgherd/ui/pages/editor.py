"""The manifest editor. A change can be applied only from the page that shows its plan."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from pgherd.api.reference.fields import option_defaults
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.manifests.field_owners import CONSOLE
from pgherd.client.manifests.new_manifest import Choices, new_manifest
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.objects import Object
from pgherd.client.operations.windows import open_window_annotation
from pgherd.client.settings import of_cluster
from pgherd.client.views.overview import find
from pgherd.client.views.preview import ClusterPreview, Scenario, preview_cluster
from pgherd.errors import ManifestError, PgherdError
from pgherd.facts.key import Key
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.change_preview import Draft, changes, compared, editable, read
from pgherd.ui.forecast_view import forecast_view
from pgherd.ui.form_fields import groups_of, submitted
from pgherd.ui.merge import Rebased, rebase
from pgherd.ui.page_request import Page, PageRequest, address, go_to

NEW = "/new"


async def edit(request: PageRequest) -> Page:
    """The manifest of a cluster. The form that is sent leads to the plan."""
    resource = await find(request.session, request.key.name)
    text = editable(resource)
    return await editor(request, request.key, Draft(text, begun=text))


async def plan(request: PageRequest) -> Page:
    """Show the plan for an edited manifest. With ``apply``, apply it unless the stored manifest has changed."""
    session, key, form = request.session, request.key, await request.http.form()
    draft = _draft(form, key)
    if not draft.usable or draft.manifest is None or "back" in form:
        return await editor(request, key, draft, 200 if draft.usable else 422)
    resource = await find(session, key.name)
    draft, rebased = compared(draft, resource), _rebased(draft, resource)
    patch: dict[str, Any] = {"spec": rebased.patch}
    planned_for = _manifest_of(resource)
    if not patch["spec"]:
        unchanged = "Nothing differs from the cluster's manifest."
        return await editor(request, key, replace(draft, messages=()), notice=unchanged)
    if form.get("apply") == planned_for:
        if form.get("when") == "now":
            patch["metadata"] = {"annotations": open_window_annotation()}
        await ManifestEdit(session, resource, patch).send_once()
        return go_to(address(key, "/history"))
    try:
        ahead = await preview_cluster(session, key.name, "", Scenario(patch=patch))
    except PgherdError as error:  # the API server's opinion, which may be stricter than ours
        return await editor(request, key, draft, 422, notice=str(error))
    content = {
        "draft": draft,
        "changes": changes(resource, {"spec": rebased.spec}),
        "collisions": rebased.collisions,
        "undone": ManifestEdit(session, resource, patch).warning,
        "planned_for": planned_for,
        "moved": "apply" in form,
        "action": address(key, "/plan"),
        "offers": await request.offers(),
    }
    return Page("plan.html", {**forecast_view(key, ahead), **content})


def _manifest_of(resource: Object) -> str:
    """Identify a manifest revision. Unlike the resource version, this ignores status updates."""
    return f"{resource['metadata']['uid']}/{resource['metadata']['generation']}"


async def new(request: PageRequest) -> Page:
    """A manifest to begin with."""
    return await editor(request, None, Draft(example(request.query("namespace") or await request.home())))


async def create(request: PageRequest) -> Page:
    """Show the plan for a new cluster. With ``apply``, create it."""
    form = await request.http.form()
    draft = _draft(form, None)
    if not draft.usable or draft.manifest is None or "back" in form:
        return await editor(request, None, draft, 200 if draft.usable else 422)
    metadata = draft.manifest["metadata"]
    key = Key(str(metadata.get("namespace") or request.kube.namespace), str(metadata["name"]))
    manifest = {**draft.manifest, "metadata": {**metadata, "namespace": key.namespace}}
    if "apply" in form:
        await request.kube.create(POSTGRESQLS, manifest, manager=CONSOLE)
        return go_to(address(key))
    return await creation(request, key, manifest, draft)


async def creation(
    request: PageRequest, key: Key, manifest: Mapping[str, Any], draft: Draft, notes: tuple[str, ...] = ()
) -> Page:
    """The plan of a cluster that does not exist yet. ``notes`` say more about its first data."""
    if await request.kube.find(POSTGRESQLS.at(*key)) is not None:
        taken = f"{key} exists already. Choose another name, or edit that one."
        return await editor(request, None, draft, 409, notice=taken)
    try:
        ahead = await preview_cluster(request.session_in(key.namespace), key.name, "", Scenario(manifest=manifest))
    except PgherdError as error:
        return await editor(request, None, draft, 422, notice=str(error))
    ahead = replace(ahead, forecast=replace(ahead.forecast, first_data=(*notes, *ahead.forecast.first_data)))
    content = {"draft": draft, "changes": changes(None, manifest), "planned_for": "", "moved": False, "action": NEW}
    content |= {"collisions": (), "undone": ""}
    return Page("plan.html", {**forecast_view(key, ahead), **content, "offers": await request.offers(key.namespace)})


async def check(request: PageRequest) -> dict[str, Any]:
    """Validate while the user types. Returns the updated text, its errors and warnings, and the client impact."""
    key = request.key if "name" in request.http.path_params else None
    draft = _draft(await request.http.form(), key)
    resource = await find(request.session, key.name) if key and draft.usable else None
    if resource is not None:
        draft = compared(draft, resource)
    answer: dict[str, Any] = {
        "text": draft.text,
        "fields": {
            field.path: field.value for fields in groups_of(draft.text, new=key is None).values() for field in fields
        },
        "remarks": [
            {"line": message.line, "text": message.text, "stops": message.stops, "instead": message.instead}
            for message in draft.messages
        ],
        "usable": draft.usable,
        "sentence": "",
    }
    if draft.usable and draft.manifest is not None:
        try:
            answer["sentence"] = await _consequence(request, draft, resource)
        except PgherdError as error:
            answer["sentence"], answer["usable"] = str(error), False
    return answer


async def _consequence(request: PageRequest, draft: Draft, resource: Object | None) -> str:
    """Summarise the client impact. ``resource`` is None for a new cluster."""
    if resource is None:
        metadata = (draft.manifest or {}).get("metadata") or {}
        place = Key(str(metadata.get("namespace") or request.kube.namespace), str(metadata.get("name")))
        return f"{place} can be created with this manifest."
    patch = _rebased(draft, resource).patch
    if not patch:
        return "Nothing differs from the cluster's manifest."
    ahead: ClusterPreview = await preview_cluster(
        request.session, request.key.name, "", Scenario(patch={"spec": patch})
    )
    return " ".join((ahead.headline, *(f"Not seen: {sentence}." for sentence in ahead.unread)))


def _rebased(draft: Draft, resource: Object) -> Rebased:
    """The person's changes, on top of what the cluster's manifest is now."""
    present = resource["spec"]
    begun = read(draft.begun, "", "").manifest or {}
    return rebase(begun.get("spec") or present, (draft.manifest or {}).get("spec") or {}, present)


def _draft(form: Mapping[str, Any], key: Key | None) -> Draft:
    """Parse the submitted form. If a field cannot be written into the text, validate the text alone."""
    namespace, name = (key.namespace, key.name) if key else ("", "")
    try:
        draft = read(submitted(form), namespace, name)
    except ManifestError:
        draft = read(str(form.get("manifest", "")), namespace, name)
    return replace(draft, begun=str(form.get("begun", "")).replace("\r\n", "\n"))


async def editor(request: PageRequest, key: Key | None, draft: Draft, status: int = 200, notice: str = "") -> Page:
    """Show the editor. ``key`` is None for a new cluster."""
    namespace = key.namespace if key else await request.home()
    groups = groups_of(draft.text, await _defaults(request, namespace), new=key is None)
    content: dict[str, Any] = {"key": key, "draft": draft, "notice": notice, "groups": groups}
    content["offers"] = await request.offers(namespace)
    return Page("edit.html", {**content, "action": address(key, "/plan") if key else NEW}, status=status)


async def _defaults(request: PageRequest, namespace: str) -> Mapping[str, tuple[str, str]]:
    """Return the defaults from the operator's configuration, or none if it cannot be read."""
    try:
        settings = await of_cluster(request.session_in(namespace))
    except PgherdError as error:
        request.unread.add("the defaults of the operator's configuration", error)
        return {}
    return option_defaults(settings.config) if settings.obj or settings.is_published else {}


def example(namespace: str) -> str:
    """The manifest of ``pgherd create``, at the smallest size that survives a failure."""
    return dump(new_manifest("acid-new", namespace, Choices(size="1Gi", memory="512Mi", members=2, database="app")))
