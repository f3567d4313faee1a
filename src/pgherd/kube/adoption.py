"""Adoption of objects that another program wrote with plain updates.

Server-side apply removes only fields that its own manager owns. Fields that the Zalando operator wrote belong to the
entry ``postgres-operator``/``Update``, so obsolete ones would stay forever (kubernetes/kubernetes#99003). Before the
first apply (``Metadata.adoptable``), that entry is therefore transferred to our manager, as client-go's ``csaupgrade``
does. The next apply keeps the desired fields and removes the rest (:mod:`pgherd.facts.objects.adopted_fields`).

The transfer is one JSON patch of ``managedFields``, conditional on the version that was read. It is idempotent.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Any

from pgherd.errors import Conflict, Invalid
from pgherd.facts.objects import fingerprint
from pgherd.facts.objects.adopted_fields import ZALANDO_OWNERS, transferred
from pgherd.facts.objects.fingerprint import MANAGER, ZALANDO_MANAGERS
from pgherd.kube.client import Kube
from pgherd.kube.resources import resource_of


async def adopt(kube: Kube, manifest: Mapping[str, Any]) -> bool:
    """Merge the Zalando operator's update entries into our apply entry. Return False if there are none.

    Only top-level fields that occur in ``manifest`` are adopted. If we manage only the metadata of a Secret or
    Endpoints object, its content must keep its owner, or the next apply would remove it.

    Raises :class:`~pgherd.errors.Conflict` if the object changed in the meantime.
    """
    whole = await _whole(kube, manifest)
    rewritten = taken_over(whole["metadata"].get("managedFields") or [], ZALANDO_MANAGERS, manifest)
    if rewritten is None:
        return False
    await _patch(kube, manifest, whole, [_replaced(rewritten)])
    return True


async def adopt_as_it_is(kube: Kube, manifest: Mapping[str, Any]) -> None:
    """Take ownership as if ``manifest`` had been applied, but write only its annotations and owners.

    This is for objects that are already equivalent to the manifest and costly to update: a Deployment would replace its
    pods. The object then counts as up to date until the desired manifest changes.
    """
    stamped = fingerprint.stamped(manifest)
    present = (await _whole(kube, manifest))["metadata"].get("ownerReferences") or []
    owners = [owner for owner in present if owner["kind"] not in ZALANDO_OWNERS]
    owners += manifest["metadata"].get("ownerReferences", ())
    mark = {"annotations": stamped["metadata"]["annotations"]}
    mark |= {"ownerReferences": owners or None} if owners != present else {}
    marked = await kube.patch(resource_of(manifest["kind"]).whole().of(manifest), {"metadata": mark})
    ours = {
        "manager": MANAGER,
        "operation": "Apply",
        "apiVersion": manifest["apiVersion"],
        "fieldsType": "FieldsV1",
        "fieldsV1": fingerprint.field_set(stamped),
    }
    others = [entry for entry in marked["metadata"]["managedFields"] if not _is(entry, {MANAGER} | ZALANDO_MANAGERS)]
    await _patch(kube, manifest, marked, [_replaced([ours, *others])])


def _parts(manifest: Mapping[str, Any]) -> frozenset[str]:
    """Top-level fields of a manifest in the notation of ``fieldsV1``."""
    return frozenset(f"f:{key}" for key in manifest if key not in ("apiVersion", "kind"))


async def _whole(kube: Kube, manifest: Mapping[str, Any]) -> dict[str, Any]:
    return await kube.get(resource_of(manifest["kind"]).whole().of(manifest))


async def _patch(kube: Kube, manifest: Mapping[str, Any], read: Mapping[str, Any], operations: list[Any]) -> None:
    """Patch the version that was read. Raises Conflict if the object has changed since.

    The API server returns 422 both for a failed JSON patch test and for an invalid patch. A failed test is common and
    transient here, because the Deployment controller writes to a Deployment after every change.
    """
    ref = resource_of(manifest["kind"]).of(manifest)
    version = read["metadata"]["resourceVersion"]
    try:
        await kube.patch(ref, operations, version=version)
    except Invalid as refusal:
        if (await _whole(kube, manifest))["metadata"]["resourceVersion"] == version:
            raise
        raise Conflict(f"{ref} changed while it was being adopted; the next pass retries", code=409) from refusal


def _replaced(entries: list[dict[str, Any]]) -> dict[str, Any]:
    return {"op": "replace", "path": "/metadata/managedFields", "value": entries}


def _is(entry: Mapping[str, Any], managers: Container[str]) -> bool:
    return entry["manager"] in managers and not entry.get("subresource")


def taken_over(
    entries: list[dict[str, Any]], managers: frozenset[str], manifest: Mapping[str, Any]
) -> list[dict[str, Any]] | None:
    """Return ``entries`` with the manifest's parts moved from ``managers`` to us, or None if they own none of them."""

    def is_theirs(entry: Mapping[str, Any]) -> bool:
        return entry["operation"] == "Update" and _is(entry, managers)

    def is_ours(entry: Mapping[str, Any]) -> bool:
        return entry["operation"] == "Apply" and _is(entry, {MANAGER})

    theirs, parts = [entry for entry in entries if is_theirs(entry)], _parts(manifest)
    if not any(parts & entry["fieldsV1"].keys() for entry in theirs):
        return None
    ours = next((entry for entry in entries if is_ours(entry)), None)
    owned: dict[str, Any] = ours["fieldsV1"] if ours else {}
    left = []
    for entry in theirs:
        fields = entry["fieldsV1"]
        owned = _union(owned, transferred({path: below for path, below in fields.items() if path in parts}, manifest))
        if remaining := {path: below for path, below in fields.items() if path not in parts}:
            left.append({**entry, "fieldsV1": remaining})
    merged = {**(ours or theirs[0]), "manager": MANAGER, "operation": "Apply", "fieldsV1": owned}
    return [merged, *left] + [entry for entry in entries if not is_theirs(entry) and not is_ours(entry)]


def _union(fields: Mapping[str, Any], added: Mapping[str, Any]) -> dict[str, Any]:
    merged = dict(fields)
    for path, below in added.items():
        merged[path] = _union(merged.get(path, {}), below)
    return merged
