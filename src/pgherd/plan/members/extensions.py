"""Tries new extension images in a separate pod.

Invariant: the StatefulSet gets other extensions only after that pod has passed. Until then a member that is evicted
comes back unchanged, so a wrong image cannot take down even a single-member cluster.

Image volumes are tried first if all nodes are new enough. If the API server refuses them, or their pod fails or hangs,
init containers are tried. A failed pod stays as the record of the failure; deleting it repeats the check.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from pgherd.desired.extension_check import NAME_SUFFIX, desired_check
from pgherd.facts.pods import Pod, troubles
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.extensions import check_pod, is_unproven, needs_check
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Delete, Manifest, Step, Wait

RECHECK = 30.0
HANGS = timedelta(minutes=3)
"""A kubelet that cannot mount a volume reports this only in events."""
CHECKING = "the extension images are being checked"


@dataclass(frozen=True, kw_only=True)
class CheckExtensions(Step):
    """Create the first of ``pods`` that the API server accepts."""

    cluster: str
    pods: tuple[Manifest, ...] = field(repr=False)

    @property
    def subject(self) -> str:
        return f"postgresql/{self.cluster}"

    def describe(self) -> str:
        return "check the extension images in a separate pod"


@dataclass(frozen=True, kw_only=True)
class DeleteCheck(Delete):
    """Delete a check pod whose result is no longer needed."""

    kind: str = "Pod"

    def describe(self) -> str:
        return "delete the pod that checked the extension images"


def plan_extension_check(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Report held removals, start the check if it is needed, and delete the pods of other checks."""
    observed, ctx = cluster.observed, cluster.context
    for name, reason in ctx.held_extensions.items():
        yield Blocked(f"the removal of {name} from spec.extensions", reason, seconds=RECHECK, alarm=True)
    mounting, copying = _pods(cluster) if needs_check(observed, ctx) else (None, None)
    for name, pod in observed.children.get("Pod", {}).items():
        is_check = name.startswith(ctx.name) and re.fullmatch(NAME_SUFFIX, name.removeprefix(ctx.name))
        if is_check and pod is not mounting and pod is not copying and not pod.metadata.deleting:
            yield DeleteCheck(
                reason="its result is no longer needed", namespace=ctx.namespace, name=name, uid=pod.metadata.uid
            )
    if not is_unproven(observed, ctx) or copying is not None:
        return
    if mounting is not None and not _failure(mounting) and not _hangs(mounting, cluster.now):
        yield Wait(reason=CHECKING, seconds=RECHECK)
        return
    may_mount = mounting is None and observed.image_volumes and bool(ctx.postgresql.spec.extensions)
    yield CheckExtensions(
        reason="members must not get an image that fails" if mounting is None else "it failed with image volumes",
        cluster=ctx.name,
        pods=tuple(
            desired_check(replace(ctx, image_volumes=way)) for way in ((True, False) if may_mount else (False,))
        ),
    )


def why_unproven(cluster: Cluster) -> str:
    """Return why the pod template must wait for the check; empty if it need not."""
    if not is_unproven(cluster.observed, cluster.context):
        return ""
    mounting, copying = _pods(cluster)
    if copying is None or not _failure(copying):
        return CHECKING
    failures = dict.fromkeys(filter(None, (_failure(pod) for pod in (mounting, copying) if pod is not None)))
    names = " ".join(pod.metadata.name for pod in (mounting, copying) if pod is not None)
    ctx = cluster.context
    kept = f" PostgreSQL {ctx.rollback_version} is needed until pgherd upgrade {ctx.name} --confirm."
    return (
        f"spec.extensions failed the check: {'; '.join(failures)}.{kept if ctx.rollback_version else ''} "
        f"To fix: correct the manifest, or repeat the check with kubectl delete pod {names}"
    )


def _pods(cluster: Cluster) -> tuple[Pod | None, Pod | None]:
    """Return the check pods with image volumes and with init containers."""
    observed, ctx = cluster.observed, cluster.context
    return check_pod(observed, ctx, image_volumes=True), check_pod(observed, ctx, image_volumes=False)


def _failure(pod: Pod) -> str:
    ended = (pod.status.message or "the pod failed") if pod.status.phase == "Failed" else ""
    return "; ".join(troubles(pod)).removeprefix("container check: ended with exit code 1: ") or ended


def _hangs(pod: Pod, now: datetime) -> bool:
    created = pod.metadata.creation_timestamp
    return pod.status.phase == "Pending" and created is not None and now - datetime.fromisoformat(created) > HANGS
