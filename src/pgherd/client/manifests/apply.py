"""Manifests on their way to the API server, or to a dry run there."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from pgherd.client.manifests.field_owners import ANNOTATION, Owners, Path, dotted, without
from pgherd.errors import Conflict, Invalid, KubernetesError, NotFound, PgherdError
from pgherd.facts.differences import SERVERS_OWN, compare
from pgherd.facts.redaction import LAST_APPLIED
from pgherd.facts.rollout_slots import ROLLOUT_SLOT
from pgherd.kube import views
from pgherd.kube.call import Call
from pgherd.kube.client import NO_VERSION, Kube
from pgherd.kube.resources import Ref, resource_of

MANAGER = "pgherd-cli"
CHANGED_MEANWHILE = "changed meanwhile. Cure: run the command again, and look at what it brings now"
ANNOTATIONS_LIMIT = 256 * 1024
"""Bytes of all annotations of an object, a limit of Kubernetes."""
UNSENT = (*SERVERS_OWN, "deletionTimestamp", "deletionGracePeriodSeconds")
UNPATCHED = ("apiVersion", "kind", "metadata", "status")


async def send(
    kube: Kube, manifest: Mapping[str, Any], *, force_conflicts: bool = False, dry_run: bool = False
) -> dict[str, Any]:
    """Apply a manifest and return the resulting object. Server-side apply: fields of other managers stay.

    A field that a former manifest had, also one that kubectl applied, is removed if this manifest does not have it.
    Raises PgherdError with the server's message and a fix if it refuses, and if the apply would undo changes of others.
    """
    ref = resource_of(str(manifest["kind"])).whole().of(manifest)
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
        raise PgherdError(_refusal(ref, owners, undone, current, result))
    if dry_run:
        return await _checked(kube, ref, current, result) if removed else tried
    if former := owners.former(synchronized=force_conflicts):
        body = await _take_over(kube, ref, current, former, body)
    return await _apply(kube, ref, body, force=force_conflicts)


async def _apply(
    kube: Kube, ref: Ref[Any], manifest: Mapping[str, Any], *, force: bool = False, dry_run: bool = False
) -> dict[str, Any]:
    parameters = {"fieldManager": MANAGER} | ({"force": "true"} if force else {})
    parameters |= {"dryRun": "All"} if dry_run else {}
    call = Call("PATCH", ref.path, f"apply {ref}", parameters, manifest, "application/apply-patch+yaml")
    try:
        return views.mapping.decode(await kube.connection.fetch(call))
    except Conflict:  # of the version that the manifest names, or of an edit since the dry run
        raise PgherdError(f"{ref} {CHANGED_MEANWHILE}") from None
    except NotFound as error:
        definition = "is the definition installed? pgherd crd | kubectl apply --server-side -f -"
        cure = (
            f"make the namespace {ref.namespace}, or name another with -n" if "namespaces" in str(error) else definition
        )
        raise PgherdError(f"{error}. Cure: {cure}") from None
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
            f"{ref} is kept up to date by {programs}, and this would change: {changes}. Cure: change the manifest "
            f"there. With --force-conflicts the change lasts until the next synchronization"
        )
    return (
        f"{ref} was changed elsewhere since this manifest was applied (pgherd set, an upgrade, kubectl edit, …), "
        f"and this would undo it: {changes}. Cure: write the present values into the manifest, or restore the values "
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


async def _checked(kube: Kube, ref: Ref[Any], current: Mapping[str, Any], wanted: Mapping[str, Any]) -> dict[str, Any]:
    """The object with the server's defaults and checks; nothing is changed."""
    parts = {f"/{key}": value for key, value in wanted.items() if key not in UNPATCHED}
    parts |= {f"/metadata/{key}": wanted["metadata"].get(key) or {} for key in ("labels", "annotations")}
    changes: list[Any] = [{"op": "add", "path": path, "value": value} for path, value in parts.items()]
    changes += [{"op": "remove", "path": f"/{key}"} for key in current if key not in wanted]
    parameters = {"fieldManager": MANAGER, "dryRun": "All"}
    call = Call("PATCH", ref.path, f"check {ref}", parameters, changes, "application/json-patch+json")
    try:
        return views.mapping.decode(await kube.connection.fetch(call))
    except KubernetesError as error:
        raise PgherdError(f"the API server refused it: {error}") from None


def _remembered(body: Mapping[str, Any], manifest: Mapping[str, Any], current: Mapping[str, Any]) -> Mapping[str, Any]:
    """With the annotation from which the next ``kubectl apply`` learns what this manifest had, if kubectl is in use."""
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
    """The manifest without what an API server, kubectl and the operator add, so that a saved object can be applied."""
    written = {key: value for key, value in manifest.items() if key != "status"}
    if not isinstance(manifest.get("metadata"), Mapping):
        # Not a manifest yet: the caller reports that.
        return written
    metadata = {key: value for key, value in manifest["metadata"].items() if key not in UNSENT}
    if isinstance(annotations := metadata.get("annotations"), Mapping):
        metadata["annotations"] = {
            key: value for key, value in annotations.items() if key not in (LAST_APPLIED, ROLLOUT_SLOT)
        }
        if annotations and not metadata["annotations"]:
            del metadata["annotations"]
    return {**written, "metadata": metadata}


def as_new(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """For an object that somebody else may have made by now: :func:`send` then refuses to change that one."""
    return {**manifest, "metadata": {**manifest["metadata"], "resourceVersion": NO_VERSION}}


def without_emptied(manifest: Mapping[str, Any], current: Mapping[str, Any]) -> dict[str, Any]:
    """The manifest without the sections that it empties (``parameters: {}`` where there were some).

    An API server makes ``null`` of such a section, which the definition of our resources then refuses. Leaving it out
    means the same: who applied the former content takes it away.
    """
    result: dict[str, Any] = {}
    for key, value in manifest.items():
        former = current.get(key)
        if not isinstance(value, Mapping) or not isinstance(former, Mapping):
            result[key] = value
        elif value or not former:
            result[key] = without_emptied(value, former)
    return result


async def change(kube: Kube, ref: Ref[Any], patch: Mapping[str, Any], seen: Mapping[str, Any]) -> None:
    """Change single fields of an object that was ``seen``, by a merge patch.

    Raises PgherdError when somebody else has changed it since, and when the server refuses the change.
    """
    version = seen["metadata"]["resourceVersion"]
    while True:
        body = {**patch, "metadata": {**patch.get("metadata", {}), "resourceVersion": version}}
        parameters = {"fieldManager": MANAGER}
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
    """The resource version of an object whose manifest is still the one that was ``seen``.

    The operator writes its status all the time, which makes another resource version and changes nothing that a person
    decides about. Raises PgherdError when the manifest has changed, or it is another object of that name.
    """
    present = (await kube.get(ref.resource.whole().at(ref.namespace, ref.name)))["metadata"]
    if any(present.get(key) != seen["metadata"].get(key) for key in ("uid", "generation", "annotations")):
        raise PgherdError(f"{ref} {CHANGED_MEANWHILE}")
    return str(present["resourceVersion"])
