"""Resizing volumes (spec objects 12, mode ``pvc``): the request of each claim follows the manifest.

A volume cannot shrink. Its request can be lowered to any size above the current capacity, so a request that a quota
refuses can be corrected.

Sizes are compared in whole GiB, as in the Zalando operator, so a claim that it resized stays unchanged.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from pgherd.api.quantity import parse
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.volumes.volume_kinds import DATA, VolumeKind
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import PatchObject, Step
from pgherd.plan.volumes.growth import AFTER_COPY, GIBIBYTE, Size, desired_size, space_needed


def plan_claims(cluster: Cluster) -> Iterator[Step | Blocked]:
    yield from _beyond_limit(cluster)
    if cluster.config.kubernetes.storage_resize_mode not in ("pvc", "mixed"):
        return
    for kind in cluster.context.volumes:
        yield from _plan_kind(cluster, kind)


def _beyond_limit(cluster: Cluster) -> Iterator[Blocked]:
    """Name the members that wait for more space than the manifest allows."""
    volume = cluster.context.volumes[DATA]
    field, text = ("maxSize", volume.max_size) if volume.max_size else ("size", volume.size)
    for one in cluster.observed.instances:
        if one.member is not None and one.member.waits_to_recover:
            limit = max(parse(text), parse(volume.size)) / GIBIBYTE
            if (needed := space_needed(one, math.ceil(limit))) > limit:
                problem = f"it needs {needed:.1f} GiB, but {DATA.field}.{field} is {text}"
                fix = f"To fix: set it to {math.ceil(100 * needed / AFTER_COPY)}Gi"
                yield Blocked(f"copy the data to {one.name}", f"{problem}. {fix}", needs_user=True)


def _plan_kind(cluster: Cluster, kind: VolumeKind) -> Iterator[Step | Blocked]:
    claims = {name: claim for name, claim in cluster.observed.volumes_of(kind).claims.items() if claim.spec.storage}
    # A request that cannot be fulfilled must not set the size of the other volumes.
    sizes = {
        name: parse(claim.capacity if claim.cannot_grow else claim.spec.storage) // GIBIBYTE
        for name, claim in claims.items()
    }
    desired = desired_size(cluster, kind, sizes)
    for claim in claims.values():
        requested = parse(claim.spec.storage) // GIBIBYTE
        if desired.gibibytes > requested:
            yield _resize(claim, desired, "grow")
        elif desired.gibibytes < requested:
            yield _lower(cluster, kind, claim, desired)


def _resize(claim: PersistentVolumeClaim, desired: Size, what: str) -> PatchObject:
    return PatchObject(
        reason=desired.reason,
        kind="PersistentVolumeClaim",
        namespace=claim.metadata.namespace,
        name=claim.metadata.name,
        patch={"spec": {"resources": {"requests": {"storage": desired.text}}}},
        what=f"{what} from {claim.spec.storage} to {desired.text}",
        resource_version=claim.metadata.resource_version,
    )


def _lower(cluster: Cluster, kind: VolumeKind, claim: PersistentVolumeClaim, desired: Size) -> PatchObject | Blocked:
    requested, present = claim.spec.storage, claim.capacity
    if parse(present) < parse(desired.text):
        return _resize(claim, desired, "lower the unfulfilled request")
    name = f"PersistentVolumeClaim/{claim.metadata.name}"
    if parse(present) < parse(requested):
        least = f"{parse(present) // GIBIBYTE + 1}Gi"
        return Blocked(
            f"lower the request of {name} from {requested} to {desired.text}",
            f"the request must exceed the current capacity ({present}). To fix: set {kind.field}.size to {least}",
            needs_user=True,
        )
    return Blocked(
        f"shrink {name} from {requested} to {desired.text}",
        f"Kubernetes cannot shrink a volume. To fix: pgherd move {cluster.observed.key.name} copies the data to "
        f"new ones; or set {kind.field}.size back",
        needs_user=True,
    )
