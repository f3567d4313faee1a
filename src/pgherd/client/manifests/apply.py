"""Sends manifests and patches to the API server, optionally as a dry run."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from pgherd.client.manifests.field_owners import ANNOTATION, Owners, Path, dotted, without
from pgherd.client.manifests.nulls import without_nulls
from pgherd.client.session import CLI
from pgherd.errors import Conflict, Invalid, KubernetesError, NotFound, PgherdError
from pgherd.facts.objects.differences import SERVERS_OWN, compare
from pgherd.facts.redaction import LAST_APPLIED
from pgherd.kube import views
from pgherd.kube.call import Call
from pgherd.kube.client import NO_VERSION, Kube
from pgherd.kube.resources import Ref, resource_of
from pgjobs.keys import CHECK_RESULT, REFUSALS, ROLLOUT_SLOT, SOURCE_HIBERNATED_AT

MANAGER = CLI
CHANGED_MEANWHILE = "changed meanwhile. Run the command again to preview the current state"
ANNOTATIONS_LIMIT = 256 * 1024
"""Kubernetes' limit on the total size of an object's annotations, in bytes."""
UNSENT = (*SERVERS_OWN, "deletionTimestamp", "deletionGracePeriodSeconds")
UNPATCHED = ("apiVersion", "kind", "metadata", "status")


async def send(
    kube: Kube, manifest: Mapping[str, Any], *, force_conflicts: bool = False, dry_run: bool = False, tries: int = 5
) -> dict[str, Any]:
    """Apply a manifest server-side and return the resulting object. Fields of other managers are kept.

    Fields of a previous manifest, even one applied by kubectl, are removed if this manifest lacks them. Raises
    PgherdError if the server rejects the manifest, or if the apply would undo another manager's changes.
    """
    ref = resource_of(str(manifest["kind"])).whole().of(manifest)
    manifest = without_nulls(manifest)
    current = await kube.find(ref)
    if current is None:
        return await _apply(kube, ref, manifest, dry_run=dry_run)
    if manifest["metadata"].get("resourceVersion") == NO_VERSION:
        raise PgherdError(f"{ref} {CHANGED_MEANWHILE}")
    owners = Owners.of(current, MANAGER)
    body: Mapping[str, Any] = without_emptied(manifest, current)
    if force_conflicts or not owners.is_synchronized(ANNOTATION):
        body = _remembered(body, manifest, current)
    tried = await _apply(kube, ref, body, force=True, dry_run=True)
    removed = owners.left_behind(tried)
    result = without(tried, removed)
    if not force_conflicts and (undone := owners.overwritten(tried, removed)):
        # A field that its owner gave up between the two requests, as the operator does in the status, looks taken.
        if tries > 1 and await kube.find(ref) != current:
            return await send(kube, manifest, dry_run=dry_run, tries=tries - 1)
        raise PgherdError(_refusal(ref, owners, undone, current, result))
    if dry_run:
        return await _checked(kube, ref, current, result) if removed else tried
    if previous := owners.previous(synchronized=force_conflicts):
        body = await _take_over(kube, ref, current, previous, body)
    return await _apply(kube, ref, body, force=force_conflicts)


async def _apply(
    kube: Kube, ref: Ref[Any], manifest: Mapping[str, Any], *, force: bool = False, dry_run: bool = False
) -> dict[str, Any]:
    parameters = {"fieldManager": MANAGER} | ({"force": "true"} if force else {})
    parameters |= {"dryRun": "All"} if dry_run else {}
    call = Call("PATCH", ref.path, f"apply {ref}", parameters, manifest, "application/apply-patch+yaml")
    try:
        return views.mapping.decode(await kube.connection.fetch(call))
    except Conflict:  # a stale resourceVersion, or an edit since the dry run
        raise PgherdError(f"{ref} {CHANGED_MEANWHILE}") from None
    except NotFound as error:
        definition = "is the CRD installed? pgherd crd | kubectl apply --server-side -f -"
        fix = (
            f"create the namespace {ref.namespace}, or name another with -n"
            if "namespaces" in str(error)
            else definition
        )
        raise PgherdError(f"{error}. To fix: {fix}") from None
    except KubernetesError as error:
        raise PgherdError(f"the API server refused it: {error}") from None


def _refusal(
    ref: Ref[Any], owners: Owners, undone: frozenset[Path], before: Mapping[str, Any], after: Mapping[str, Any]
) -> str:
    """The message for an apply that would undo the changes of others."""
    fields = tuple(dotted(path) for path in undone)
    changes = "; ".join(str(one) for one in compare(ref.resource.kind, before, after) if one.path.startswith(fields))
    if programs := owners.synchronizers(undone):
        return (
            f"{ref} is kept up to date by {programs}, and this would change: {changes}. To fix: change the manifest "
            f"there. With --force-conflicts the change lasts until the next synchronization"
        )
    return (
        f"{ref} was changed elsewhere since this manifest was applied (pgherd set, an upgrade, kubectl edit, …), "
        f"and this would undo it: {changes}. To fix: write the current values into the manifest, or restore the values "
        f"of the manifest with --force-conflicts"
    )


async def _take_over(
    kube: Kube, ref: Ref[Any], current: Mapping[str, Any], entries: list[dict[str, Any]], manifest: Mapping[str, Any]
) -> Mapping[str, Any]:
    """Replace the ``managedFields``, nothing else. Returns the manifest for the version that results."""
    version = current["metadata"]["resourceVersion"]
    if manifest["metadata"].get("resourceVersion", version) != version:
        raise PgherdError(f"{ref} {CHANGED_MEANWHILE}")
    change = [{"op": "replace", "path": "/metadata/managedFields", "value": entries}]
    try:
        after = await kube.patch(ref, change, version=version)
    except (Conflict, Invalid):
        raise PgherdError(f"{ref} {CHANGED_MEANWHILE}") from None
    except KubernetesError as error:
        raise PgherdError(f"the API server refused it: {error}") from None
    if "resourceVersion" not in manifest["metadata"]:
        return manifest
    return {**manifest, "metadata": {**manifest["metadata"], "resourceVersion": after["metadata"]["resourceVersion"]}}


async def _checked(kube: Kube, ref: Ref[Any], current: Mapping[str, Any], desired: Mapping[str, Any]) -> dict[str, Any]:
    """Return the object as defaulted and validated by a dry run on the server."""
    parts = {f"/{key}": value for key, value in desired.items() if key not in UNPATCHED}
    parts |= {f"/metadata/{key}": desired["metadata"].get(key) or {} for key in ("labels", "annotations")}
    changes: list[Any] = [{"op": "add", "path": path, "value": value} for path, value in parts.items()]
    changes += [{"op": "remove", "path": f"/{key}"} for key in current if key not in desired]
    parameters = {"fieldManager": MANAGER, "dryRun": "All"}
    call = Call("PATCH", ref.path, f"check {ref}", parameters, changes, "application/json-patch+json")
    try:
        return views.mapping.decode(await kube.connection.fetch(call))
    except KubernetesError as error:
        raise PgherdError(f"the API server refused it: {error}") from None


def _remembered(body: Mapping[str, Any], manifest: Mapping[str, Any], current: Mapping[str, Any]) -> Mapping[str, Any]:
    """Update kubectl's last-applied annotation, if present, so that the next ``kubectl apply`` diffs correctly."""
    if LAST_APPLIED not in (current["metadata"].get("annotations") or {}):
        return body
    metadata = {key: value for key, value in manifest["metadata"].items() if key != "resourceVersion"}
    plain = {**manifest, "metadata": {**metadata, "annotations": metadata.get("annotations") or {}}}
    text = json.dumps(plain, separators=(",", ":"), ensure_ascii=False) + "\n"
    if len(text.encode()) > ANNOTATIONS_LIMIT // 2:
        return body
    annotations = {**(body["metadata"].get("annotations") or {}), LAST_APPLIED: text}
    return {**body, "metadata": {**body["metadata"], "annotations": annotations}}


def as_written(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Remove fields added by the API server, kubectl and the operator, so that a saved object can be applied."""
    written = {key: value for key, value in manifest.items() if key != "status"}
    if not isinstance(manifest.get("metadata"), Mapping):
        # Not a manifest yet: the caller reports that.
        return written
    metadata = {key: value for key, value in manifest["metadata"].items() if key not in UNSENT}
    if isinstance(annotations := metadata.get("annotations"), Mapping):
        metadata["annotations"] = {
            key: value
            for key, value in annotations.items()
            if key not in (LAST_APPLIED, CHECK_RESULT, REFUSALS, ROLLOUT_SLOT)
        }
        if annotations and not metadata["annotations"]:
            del metadata["annotations"]
    return {**written, "metadata": metadata}


def as_new(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Mark a manifest as create-only: :func:`send` fails if the object exists by then."""
    return {**manifest, "metadata": {**manifest["metadata"], "resourceVersion": NO_VERSION}}


def without_emptied(manifest: Mapping[str, Any], current: Mapping[str, Any]) -> dict[str, Any]:
    """Drop sections that the manifest empties, such as ``parameters: {}`` where there were parameters.

    The API server turns such a section into ``null``, which the CRD rejects. Omitting it has the same effect, because
    server-side apply removes the manager's previous content.
    """
    result: dict[str, Any] = {}
    for key, value in manifest.items():
        previous = current.get(key)
        if not isinstance(value, Mapping) or not isinstance(previous, Mapping):
            result[key] = value
        elif (rest := without_emptied(value, previous)) or not previous:
            result[key] = rest
    return result


async def change(
    kube: Kube, ref: Ref[Any], patch: Mapping[str, Any], seen: Mapping[str, Any], manager: str = MANAGER
) -> None:
    """Apply a merge patch, provided that the manifest is still as it was ``seen``.

    Raises PgherdError if it has changed since, or if the server rejects the patch.
    """
    version = seen["metadata"]["resourceVersion"]
    while True:
        body = {**patch, "metadata": {**patch.get("metadata", {}), "resourceVersion": version}}
        parameters = {"fieldManager": manager}
        call = Call("PATCH", ref.path, f"change {ref}", parameters, body, "application/merge-patch+json")
        try:
            await kube.connection.fetch(call)
            return
        except Conflict:
            present = await present_version(kube, ref, seen)
            if present == version:  # it was refused for another reason, and would be again
                raise
            version = present


async def present_version(kube: Kube, ref: Ref[Any], seen: Mapping[str, Any]) -> str:
    """Return the current resourceVersion of an object whose manifest is still as it was ``seen``.

    Status updates change the resourceVersion but do not invalidate the user's decision. Raises PgherdError if the
    manifest has changed or the object was recreated.
    """
    present = (await kube.get(ref.resource.whole().at(ref.namespace, ref.name)))["metadata"]
    if _edition(present) != _edition(seen["metadata"]):
        raise PgherdError(f"{ref} {CHANGED_MEANWHILE}")
    return str(present["resourceVersion"])


def _edition(metadata: Mapping[str, Any]) -> tuple[object, ...]:
    """Return what changes with the manifest. The position of a stopped source is news about another cluster."""
    annotations = {**(metadata.get("annotations") or {}), SOURCE_HIBERNATED_AT: None}
    return metadata.get("uid"), metadata.get("generation"), annotations
