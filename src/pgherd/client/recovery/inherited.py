"""The labels and annotations that a copy takes from its source.

Those that reach the source's pods can carry its cloud identity, without which the copy cannot read the archive.
"""

from __future__ import annotations

from typing import Any

from pgherd.client.objects import Object, at_path
from pgherd.client.session import Session
from pgherd.errors import Forbidden
from pgherd.facts.objects.tracking import TRACKING
from pgherd.kube.resources import STATEFUL_SETS


def untracked(entries: Object | None) -> dict[str, str]:
    """Return the labels or annotations without those by which tools track their objects."""
    return {key: value for key, value in (entries or {}).items() if not TRACKING.fullmatch(key)}


def with_inherited(manifest: Object, source: Object, pod_metadata: Object) -> dict[str, Any]:
    """Add the source's labels and annotations that its pods have too."""
    metadata = dict(manifest["metadata"])
    for kind in ("labels", "annotations"):
        shared = untracked(source["metadata"].get(kind)).items() & (pod_metadata.get(kind) or {}).items()
        if shared:
            metadata[kind] = {**dict(sorted(shared)), **metadata.get(kind, {})}
    return {**manifest, "metadata": metadata}


async def inherit(session: Session, manifest: Object, source: Object) -> dict[str, Any]:
    """Apply :func:`with_inherited`. The StatefulSet decides, because users may not see the operator's options."""
    name, statefulset = source["metadata"]["name"], None
    try:
        statefulset = await session.kube.find(STATEFUL_SETS.whole().at(session.namespace, name))
    except Forbidden as refusal:
        session.unread.add(f"which labels and annotations the pods of {name} inherit", refusal)
    return with_inherited(manifest, source, at_path(statefulset or {}, ".spec.template.metadata") or {})
