"""The manifest editor. A change can be applied only from the page that shows its plan.

Invariant: Apply sends the patch that the plan has shown. If the stored manifest has changed since, it plans again.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, replace
from typing import Any

from pgherd.api.reference.fields import option_defaults
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.manifests.field_owners import CONSOLE
from pgherd.client.manifests.new_manifest import Choices, new_manifest
from pgherd.client.manifests.nulls import without_nulls
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.objects import Object, conditions_of, controller_id
from pgherd.client.operations.windows import open_window_annotation
from pgherd.client.settings import of_cluster, readable
from pgherd.client.views.overview import find
from pgherd.client.views.preview import ClusterPreview, Scenario, preview_cluster
from pgherd.errors import AlreadyExists, Conflict, Invalid, ManifestError, NotFound, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.objects.merge_patch import merged
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.change_preview import Draft, changes, compared, editable, read, saved_part
from pgherd.ui.forecast_view import forecast_view
from pgherd.ui.form_fields import groups_of, submitted
from pgherd.ui.merge import Rebased, rebase
from pgherd.ui.page_request import Page, PageRequest, address, go_to

NEW = "/new"
UNCHANGED = "Nothing differs from the cluster's manifest."


async def edit(request: PageRequest) -> Page:
    """The manifest of a cluster. The form that is sent leads to the plan."""
    text = editable(await find(request.session, request.key.name))
    return await editor(request, request.key, Draft(text, begun=text))


async def plan(request: PageRequest) -> Page:
    """Show the plan for an edited manifest. With ``apply``, apply it unless the stored manifest has changed."""
    form = await request.http.form()
    draft = await _draft(request, form, request.key)
    if not draft.usable or "back" in form:
        return await editor(request, request.key, draft, 200 if draft.usable else 422)
    for _ in range(5):
        with suppress(Conflict):  # the operator has written the status
            return await _plan_or_apply(request, draft, form)
    return await _plan_or_apply(request, draft, form)


async def _plan_or_apply(request: PageRequest, draft: Draft, form: Mapping[str, Any]) -> Page:
    session, key = request.session, request.key
    resource = await find(session, key.name)
    draft, rebased = compared(draft, resource), _rebased(draft, resource)
    differences = changes(resource, rebased.result)
    if not rebased.patch and "apply" in form:
        return go_to(address(key, "/history"), "The manifest already has your changes.")
    if not rebased.patch:
        return await editor(request, key, replace(draft, messages=()), notice=UNCHANGED)
    if form.get("apply") == (planned_for := _revision(resource, rebased.patch)):
        patch = rebased.patch
        if form.get("when") == "now":
            patch = merged(patch, {"metadata": {"annotations": open_window_annotation()}})
        await ManifestEdit(session, resource, patch).send_once()
        fields = ", ".join(change.path.removeprefix("spec.") for change in differences)
        return go_to(address(key, "/history"), f"Your change of {fields} was saved. Any steps will appear below.")
    if isinstance(ahead := await _preview_edit(request, draft, rebased), Draft):
        return await editor(request, key, ahead, 422)
    content = {
        "draft": draft,
        "changes": differences,
        "collisions": tuple(path.removeprefix("spec.") for path in rebased.collisions),
        "undone": ManifestEdit(session, resource, rebased.patch).warning,
        "planned_for": planned_for,
        "moved": "apply" in form,
        "is_posted": True,
        "pending": conditions_of(resource).get("Progressing", {}).get("status") == "True",
        "action": address(key, "/plan"),
        "offers": await request.offers(),
    }
    return Page("plan.html", {**forecast_view(key, ahead), **content})


def _revision(resource: Object, patch: Mapping[str, Any]) -> str:
    """Identify what the patch overwrites. The resource version would also change with the status.

    The generation counts only changes of the spec.
    """
    metadata = resource["metadata"]
    touched = [
        (metadata.get(kind) or {}).get(name) for kind, names in patch.get("metadata", {}).items() for name in names
    ]
    digest = f"/{hashlib.sha256(json.dumps(touched).encode()).hexdigest()[:12]}" if touched else ""
    return f"{metadata['uid']}/{metadata['generation']}{digest}"


async def _preview_edit(request: PageRequest, draft: Draft, rebased: Rebased) -> ClusterPreview | Draft:
    """Return the preview, or the draft with the reason why it cannot be applied."""
    try:
        ahead = await preview_cluster(request.session, request.key.name, "", Scenario(patch=rebased.patch))
    except PgherdError as error:  # the API server may be stricter than our validation
        return draft.with_message("", str(error))
    refusal = ahead.forecast.refusal
    return draft.with_message(refusal.partition(":")[0], refusal) if refusal else ahead


async def new(request: PageRequest) -> Page:
    """A manifest to begin with."""
    text = example(request.query("namespace") or await request.home())
    return await editor(request, None, Draft(text, begun=text))


async def create(request: PageRequest) -> Page:
    """Show the plan for a new cluster. With ``apply``, create it."""
    form = await request.http.form()
    draft = await _draft(request, form, None)
    if not draft.usable or "back" in form:
        return await editor(request, None, draft, 200 if draft.usable else 422)
    key, manifest = _placed(request, draft)
    if "apply" in form:
        try:
            await request.kube.create(POSTGRESQLS, manifest, manager=CONSOLE)
            return go_to(address(key), f"{key.name} was requested. Its progress will appear below.")
        except AlreadyExists:
            spec = (await find(request.session_in(key.namespace), key.name))["spec"]
            if merged(spec, manifest["spec"]) == spec:
                return go_to(address(key), f"{key.name} already exists with this manifest.")
        except (Invalid, NotFound):
            pass  # the preview names the cause
    return await creation(request, key, manifest, draft)


def _placed(request: PageRequest, draft: Draft) -> tuple[Key, dict[str, Any]]:
    """Return the name of a usable draft's cluster, and its manifest with the namespace."""
    manifest = without_nulls(draft.manifest or {})
    key = Key(manifest["metadata"].get("namespace") or request.kube.namespace, manifest["metadata"]["name"])
    return key, {**manifest, "metadata": {**manifest["metadata"], "namespace": key.namespace}}


async def creation(
    request: PageRequest, key: Key, manifest: Mapping[str, Any], draft: Draft, notes: tuple[str, ...] = ()
) -> Page:
    """The plan of a cluster that does not exist yet. ``notes`` say more about its first data."""
    if not (checked := await _read(request, draft.text, None)).usable:
        return await editor(request, None, checked, 422)
    if isinstance(ahead := await _preview_new(request, key, manifest, draft), Draft):
        return await editor(request, None, ahead, 422)
    ahead = replace(ahead, forecast=replace(ahead.forecast, first_data=(*notes, *ahead.forecast.first_data)))
    content = {"draft": draft, "changes": changes({}, manifest), "planned_for": "", "moved": False, "action": NEW}
    content |= {"collisions": (), "undone": "", "pending": False, "is_posted": request.http.method == "POST"}
    return Page("plan.html", {**forecast_view(key, ahead), **content, "offers": await request.offers(key.namespace)})


async def _preview_new(
    request: PageRequest, key: Key, manifest: Mapping[str, Any], draft: Draft
) -> ClusterPreview | Draft:
    """Return the preview, or the draft with the reason why the cluster cannot be created."""
    if await request.kube.find(POSTGRESQLS.at(*key)) is not None:
        return draft.with_message("metadata.name", f"metadata.name: {key} already exists; choose another name")
    try:
        return await preview_cluster(request.session_in(key.namespace), key.name, "", Scenario(manifest=manifest))
    except PgherdError as error:
        if f'namespaces "{key.namespace}" not found' not in str(error):
            return draft.with_message("", str(error))
        problem = f"{key.namespace} does not exist; choose another, or run kubectl create namespace {key.namespace}"
        return draft.with_message("metadata.namespace", f"metadata.namespace: {problem}")


async def check(request: PageRequest) -> dict[str, Any]:
    """Validate while the user types. Returns the updated text, its errors and warnings, and the client impact."""
    key = request.key if "name" in request.http.path_params else None
    draft, sentence = await _draft(request, await request.http.form(), key), ""
    if draft.usable:
        draft, sentence = await (_check_edit if key else _check_new)(request, draft)
    groups = groups_of(draft.text, new=key is None, unwritten=draft.unwritten)
    return {
        "text": draft.text,
        "fields": {field.path: (field.value, field.before) for fields in groups.values() for field in fields},
        "remarks": [asdict(message) for message in draft.messages],
        "sentence": sentence,
    }


async def _check_new(request: PageRequest, draft: Draft) -> tuple[Draft, str]:
    key, manifest = _placed(request, draft)
    ahead = await _preview_new(request, key, manifest, draft)
    return (ahead, "") if isinstance(ahead, Draft) else (draft, f"{key} can be created with this manifest.")


async def _check_edit(request: PageRequest, draft: Draft) -> tuple[Draft, str]:
    resource = await find(request.session, request.key.name)
    draft, rebased = compared(draft, resource), _rebased(draft, resource)
    if not rebased.patch:
        return draft, UNCHANGED
    if isinstance(ahead := await _preview_edit(request, draft, rebased), Draft):
        return ahead, ""
    return draft, " ".join((ahead.headline, *(f"Not seen: {sentence}." for sentence in ahead.unread)))


def _rebased(draft: Draft, resource: Object) -> Rebased:
    """The user's changes, on top of what the cluster's manifest is now."""
    begun = read(draft.begun, "", "").manifest or resource
    return rebase(saved_part(begun), saved_part(draft.manifest or {}), saved_part(resource))


async def _read(request: PageRequest, text: str, key: Key | None) -> Draft:
    """Validate with the operator's configuration, which decides the image, the archive and the reserved roles."""
    namespace, name = key or ("", "")
    if (draft := read(text, namespace, name)).manifest is not None:
        with suppress(PgherdError):  # the preview names the cause
            session = request.session_in(
                namespace or draft.manifest["metadata"].get("namespace") or request.kube.namespace
            )
            return read(text, namespace, name, await readable(session, controller_id(draft.manifest), name))
    return draft


async def _draft(request: PageRequest, form: Mapping[str, Any], key: Key | None) -> Draft:
    """Parse the submitted form. If a field cannot be written into the text, the draft keeps it for the next time."""
    text, begun = (str(form.get(field, "")).replace("\r\n", "\n") for field in ("manifest", "begun"))
    draft = await _read(request, text, key)
    if not draft.is_yaml:
        return replace(draft, begun=begun, unwritten=form)
    try:
        written = submitted(form)
    except ManifestError as error:
        draft = draft.with_message(error.faults[0].path, str(error.faults[0]))
        return replace(draft, begun=begun, unwritten=form)
    return replace(draft if written == text else await _read(request, written, key), begun=begun)


async def editor(request: PageRequest, key: Key | None, draft: Draft, status: int = 200, notice: str = "") -> Page:
    """Show the editor. ``key`` is None for a new cluster."""
    namespace = key.namespace if key else await request.home()
    groups = groups_of(draft.text, await _defaults(request, namespace), new=key is None, unwritten=draft.unwritten)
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
