"""Compares the manifest's image and extensions with those of the members."""

from __future__ import annotations

from pgherd.api.manifest.extensions import Extension
from pgherd.desired.context import Context
from pgherd.desired.pods.extensions import extensions_value
from pgherd.desired.template_check import postgres_image
from pgherd.desired.version import raised_version
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.extensions import Delivered, delivered
from pgherd.facts.objects import decoding
from pgherd.facts.objects.pods import Pod
from pgherd.facts.observed import Observed


def in_effect(observed: Observed, ctx: Context) -> Delivered | None:
    """Return what a new member would get now; None for a cluster that does not exist yet.

    While the StatefulSet is being replaced, that is what the pods have. If one has the desired image and extensions,
    its rolling update has begun.
    """
    present = _delivered(observed)
    desired = (extensions_value(ctx), postgres_image(ctx))
    return next((one for one in present if (one.extensions, one.image) == desired), next(iter(present), None))


def entries_in_effect(observed: Observed) -> tuple[Extension, ...]:
    """Return ``spec.extensions`` as the pod template has them."""
    return next((one.entries for one in _delivered(observed) if one.extensions), ())


def installable(observed: Observed, ctx: Context) -> frozenset[str] | None:
    """Return the extensions that the primary can create. None if that is unknown, or about to change."""
    if not isinstance(observed.catalogs, Catalogs) or observed.catalogs.installable is None:
        return None
    is_rolling = len({delivered(pod).image for pod in observed.pods}) > 1 or lacking_members(observed, ctx)
    if is_rolling or ctx.template_check.changes or raised_version(ctx):
        return None
    return frozenset(observed.catalogs.installable)


def lacking_members(observed: Observed, ctx: Context) -> list[str]:
    """Return the pods whose extensions are not yet those of the manifest."""
    check = ctx.template_check
    if check.changes and check.extensions != tuple(ctx.postgresql.spec.extensions or ()):
        return [pod.metadata.name for pod in observed.pods]
    return [pod.metadata.name for pod in observed.pods if delivered(pod).extensions != extensions_value(ctx)]


def _delivered(observed: Observed) -> list[Delivered]:
    """Return the StatefulSet's image and extensions, or else those of each pod, the leader's first."""
    if observed.statefulset is not None:
        template = decoding.decode(Pod, bytes(observed.statefulset.spec.template))
        # The Zalando operator does not update the record of requested images.
        pods = [Pod(spec=template.spec) if observed.statefulset.metadata.adoptable else template]
    else:
        leader = observed.leader.name if observed.leader is not None else ""
        pods = sorted(observed.pods, key=lambda pod: pod.metadata.name != leader)
    return [one for one in map(delivered, pods) if one.image]
