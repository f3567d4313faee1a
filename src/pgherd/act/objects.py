"""Executors of the steps that write Kubernetes objects."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import msgspec

from pgherd.desired.databases.rotation import NEXT_PASSWORD, NEXT_USERNAME
from pgherd.desired.databases.secrets import encoded, encoded_secret
from pgherd.errors import AlreadyExists, Conflict, Forbidden, Invalid, NotFound, Overloaded
from pgherd.facts.objects.fingerprint import stamped
from pgherd.facts.objects.services import Service
from pgherd.facts.objects.view import View
from pgherd.facts.objects.workloads import CronJob, Deployment, PodDisruptionBudget, StatefulSet
from pgherd.facts.poolers import LABEL as POOLER_LABEL
from pgherd.facts.secret_owner import claimed_by, other_controller
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.kube import adoption
from pgherd.kube.client import Kube, Preconditions, Selection
from pgherd.kube.resources import CLAIMS, PODS, SECRETS, Ref, resource_of
from pgherd.plan.apply import other_containers
from pgherd.plan.children.service_account import SHARED_KINDS
from pgherd.plan.databases.rotation_steps import DrawLogin
from pgherd.plan.databases.secrets import without_content
from pgherd.plan.members.resize import ResizePod
from pgherd.plan.steps import Adopt, Apply, CreateSecret, Delete, ForgetState, Manifest, PatchObject
from pgherd.postgres.passwords import draw_password
from pgjobs.keys import ADDITIONAL_SERVICE, SECRET_CLUSTER, TEMPLATE_DIGEST

REPLACED = frozenset({"PodDisruptionBudget"})
"""Kinds that are safe to recreate if patching is forbidden, as under the Zalando role (spec deployment 2.4)."""
UNDECLARED = "field not declared in schema"
"""Error text (500) of an apply when the CRD declares no fields. A create succeeds in that case."""
UNAUTHORIZED = 401
"""An expired token says nothing about the request."""
LONGEST_REFUSAL = 400


async def apply(kube: Kube, step: Apply) -> None:
    """Apply a manifest.

    Raises Conflict if the name is taken by an object with other labels or another pod selector. Such an object is never
    adopted silently.
    """
    manifest = step.manifest
    resource = resource_of(manifest["kind"])
    if not step.exists and manifest["kind"] in SHARED_KINDS:
        await _create_shared(kube, resource.of(manifest), manifest)
        return
    try:
        if step.takes_over:
            await adoption.adopt(kube, manifest)
        if step.exists:
            await kube.apply(resource, manifest)
        else:
            await _apply_new(kube, resource.of(manifest), manifest)
    except Forbidden:
        if manifest["kind"] not in REPLACED:
            raise
        await _write_whole(kube, step, recreate=True)
    except Overloaded as refusal:
        if UNDECLARED not in str(refusal):
            raise
        await _write_whole(kube, step, recreate=False)


async def _create_shared(kube: Kube, ref: Ref[Any], manifest: Manifest) -> None:
    """Create a shared object unless it exists. The server checks permissions before it checks existence."""
    try:
        await kube.create(ref.resource, manifest)
    except AlreadyExists:
        return
    except Forbidden:
        if await kube.find(ref) is None:
            raise


async def _apply_new(kube: Kube, ref: Ref[Any], manifest: Manifest) -> None:
    """Create an object in one request. Ownership is checked only after a conflict."""
    try:
        await kube.apply(ref.resource, manifest, absent=True)
    except Conflict:
        current = await kube.find(ref)
        _refuse_others(current, manifest)
        if isinstance(current, CronJob | Deployment | StatefulSet):
            await _clear_other_program(kube, ref, current, manifest)
        await kube.apply(ref.resource, manifest)


async def _clear_other_program(
    kube: Kube, ref: Ref[Any], current: CronJob | Deployment | StatefulSet, manifest: Manifest
) -> None:
    """Treat an uncached workload as :func:`pgherd.plan.apply.other_program` does: replace a pooler, refuse the rest."""
    if not (containers := other_containers(current, manifest)):
        return
    if not isinstance(current, Deployment) or POOLER_LABEL not in current.metadata.labels:
        raise Conflict(
            f"{manifest['kind']} {current.metadata.namespace}/{current.metadata.name} exists with other containers "
            f"({containers}); delete it, or rename the cluster",
            code=409,
            reason="ForeignObject",
        )
    await kube.delete(ref, Preconditions(uid=current.metadata.uid))


async def _write_whole(kube: Kube, step: Apply, *, recreate: bool) -> None:
    """Write without server-side apply: create the object, or recreate or merge the existing one."""
    manifest = step.manifest
    ref = resource_of(manifest["kind"]).of(manifest)
    current = await kube.find(ref)
    if not step.exists:
        _refuse_others(current, manifest)
    if current is not None and not recreate:
        await kube.patch(ref, stamped(manifest))
        return
    if current is not None:
        await kube.delete(ref, Preconditions(uid=current.metadata.uid))
    await kube.create(ref.resource, stamped(manifest))


async def adopt(kube: Kube, step: Adopt) -> None:
    """Adopt a cluster. Pods are marked with their template before the previous StatefulSet is overwritten."""
    for name, uid in step.pods:
        marks = {"metadata": {"annotations": {TEMPLATE_DIGEST: step.digest}}}
        await _patch_only(kube, PODS.at(step.namespace, name), marks, uid)
    for adopted in step.adoptions:
        if adopted.as_it_is:
            await adoption.adopt_as_it_is(kube, adopted.manifest)
        else:
            await apply(kube, Apply(reason=step.reason, manifest=adopted.manifest, exists=True, takes_over=True))


async def create_secret(kube: Kube, step: CreateSecret) -> None:
    """Create a Secret, stamped so that the next pass finds nothing to apply.

    The create request owns the content, so a later apply of metadata cannot remove it. An existing Secret keeps its
    content and gets our labels, so that the cache sees it. That case raises Conflict, because the rest of the plan has
    the wrong password. One in another namespace is read without the cache, so the next plan decides about it.
    """
    resource = resource_of("Secret")
    try:
        await kube.create(resource, {**step.manifest, "metadata": stamped(without_content(step.manifest))["metadata"]})
    except AlreadyExists:
        current = await kube.get(resource.of(step.manifest))
        metadata = dict(step.manifest["metadata"])
        parents = [(owner["kind"], owner["name"]) for owner in metadata.get("ownerReferences", ())]
        if controller := other_controller(current, parents):
            metadata.pop("ownerReferences", None)
            _require_labels(current, metadata["labels"], controller)
        _refuse_foreign(current, step.manifest)
        cluster = metadata.get("annotations", {}).get(SECRET_CLUSTER)
        if cluster is None or cluster.startswith(f"{metadata['namespace']}/"):
            await kube.apply(resource, {**without_content(step.manifest), "metadata": metadata})
        raise Conflict(
            f"{resource.of(step.manifest)} already exists; the next pass uses its password", code=409
        ) from None


def _require_labels(secret: View, labels: dict[str, str], controller: str) -> None:
    """Raise Conflict if the controller has labelled its Secret, but not for this cluster."""
    metadata = secret.metadata
    if metadata.labels and metadata.labels.keys().isdisjoint(labels):
        missing = ", ".join(f"{key}={value}" for key, value in sorted(labels.items()))
        problem = f"Secret {metadata.namespace}/{metadata.name} is controlled by {controller}"
        raise Conflict(f"{problem}; to use it, add the labels {missing} there", code=409, reason="ForeignObject")


async def draw_login(kube: Kube, step: DrawLogin) -> None:
    """Store the next login in the Secret. Raises Conflict if the Secret has changed."""
    login = {NEXT_USERNAME: encoded(step.login), NEXT_PASSWORD: encoded_secret(draw_password())}
    await kube.patch(SECRETS.at(step.namespace, step.secret), {"data": login}, version=step.resource_version)


async def delete(kube: Kube, step: Delete) -> None:
    """Delete the observed object. Does nothing if it is gone or was replaced."""
    ref = resource_of(step.kind).at(step.namespace, step.name)
    try:
        only = Preconditions(uid=step.uid, version=step.resource_version)
        await kube.delete(ref, only, propagation=step.propagation)
    except Conflict:
        return


async def delete_patroni_state(kube: Kube, step: ForgetState) -> None:
    """Delete exactly the objects that were seen.

    Raises Conflict while there is a claim of a member: its data may belong to that state.
    """
    volumes = MemberVolumes(step.cluster)
    for claim in await kube.list(CLAIMS, Selection(step.namespace)):
        if volumes.ordinal_of(claim.metadata.name) is not None:
            raise Conflict(
                f"PersistentVolumeClaim {step.namespace}/{claim.metadata.name} exists without the labels of cluster "
                f"{step.cluster}; label it, or delete it if its data is not needed",
                code=409,
                reason="" if claim.metadata.deleting else "ForeignObject",
            )
    for kind, name, uid in step.objects:
        await kube.delete(resource_of(kind).at(step.namespace, name), Preconditions(uid=uid))


async def patch_object(kube: Kube, step: PatchObject) -> None:
    """Merge-patch an object unless it is gone. Raises Conflict if it was replaced."""
    ref = resource_of(step.kind).at(step.namespace, step.name)
    with suppress(NotFound):
        if step.uid:
            await _patch_only(kube, ref, step.patch, step.uid, step.resource_version)
        else:
            await kube.patch(ref, step.patch, subresource=step.subresource, version=step.resource_version)


async def resize(kube: Kube, step: ResizePod) -> None:
    """Request a resize. A refusal is no error: it is recorded on the pod, which the rolling update then recreates."""
    ref = PODS.at(step.namespace, step.name)
    with suppress(NotFound):
        await _patch_only(kube, ref, {"metadata": {"annotations": step.request.annotation}}, step.uid)
        try:
            same_pod = {"op": "test", "path": "/metadata/uid", "value": step.uid}
            await kube.patch(ref, [same_pod, *step.patch], subresource="resize")
        except (Forbidden, Invalid, NotFound) as refusal:
            if refusal.code == UNAUTHORIZED:
                raise
            refused = msgspec.structs.replace(step.request, refused=str(refusal)[:LONGEST_REFUSAL])
            await _patch_only(kube, ref, {"metadata": {"annotations": refused.annotation}}, step.uid)


async def _patch_only(kube: Kube, ref: Ref[Any], patch: Manifest, uid: str, version: str = "") -> None:
    """Patch the object with this UID. Raises Conflict if it was replaced, or no longer has a given ``version``.

    A UID in the patch acts as a precondition. API servers report a mismatch as a conflict or as an immutable field.
    """
    try:
        await kube.patch(ref, {**patch, "metadata": {**patch.get("metadata", {}), "uid": uid}}, version=version)
    except Invalid as refusal:
        current = await kube.get(ref)
        if current.metadata.uid == uid:
            raise
        raise Conflict(f"{ref} was replaced; the next pass retries", code=409) from refusal


def _refuse_others(current: View | None, manifest: Manifest) -> None:
    if current is not None:
        _refuse_foreign(current, manifest)
        _refuse_other_pods(current, manifest)


def _refuse_foreign(current: View, manifest: Manifest) -> None:
    """Raise Conflict if the object has another owner.

    One without any labels counts as prepared for this cluster, unless the manifest is free to choose its name.
    """
    claimed = claimed_by(current)
    if claimed and claimed != manifest["metadata"].get("annotations", {}).get(SECRET_CLUSTER):
        metadata = manifest["metadata"]
        raise Conflict(
            f"{manifest['kind']} {metadata['namespace']}/{metadata['name']} belongs to cluster {claimed}; rename the "
            f"role or, if that cluster is gone, change the annotation {SECRET_CLUSTER}",
            code=409,
            reason="ForeignObject",
        )
    labels, desired = current.metadata.labels, manifest["metadata"].get("labels", {})
    unlike = sorted(key for key in labels.keys() & desired.keys() if labels[key] != desired[key])
    if unlike or ((labels or ADDITIONAL_SERVICE in desired) and not labels.keys() & desired.keys()):
        metadata = manifest["metadata"]
        raise Conflict(
            f"{manifest['kind']} {metadata['namespace']}/{metadata['name']} exists and has another owner (labels "
            f"{', '.join(unlike or sorted(labels)) or 'none'}); rename "
            f"{'the entry' if ADDITIONAL_SERVICE in desired else 'the cluster'}, or delete that object",
            code=409,
            reason="ForeignObject",
        )


def _refuse_other_pods(current: View, manifest: Manifest) -> None:
    """Raise Conflict if an uncached object selects other pods than ours would.

    This applies to all of a cluster's objects after ``cluster_name_label`` is changed.
    """
    match current:
        case Service():
            selected, desired = current.spec.selector, manifest["spec"].get("selector") or {}
        case StatefulSet() | PodDisruptionBudget():
            selected, desired = current.spec.selector.match_labels, manifest["spec"]["selector"]["matchLabels"]
        case _:
            return
    if selected and selected != desired:
        metadata = manifest["metadata"]
        raise Conflict(
            f"{manifest['kind']} {metadata['namespace']}/{metadata['name']} exists and selects other pods "
            f"({', '.join(f'{key}={value}' for key, value in sorted(selected.items()))}); set cluster_name_label and "
            "cluster_labels back to what they were, or delete that object",
            code=409,
            reason="ForeignObject",
        )
