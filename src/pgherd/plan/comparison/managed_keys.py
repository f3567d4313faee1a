"""Records which keys of Patroni's configuration came from the manifest, so that they can be removed later.

Invariant: a key is recorded before it is set in Patroni, and stays recorded until Patroni no longer has it. The record
is an annotation on the StatefulSet, which is written first. After a crash it therefore still lists every key that
pgherd set. Other keys were set by users and are kept (spec lifecycle W-14).
"""

from __future__ import annotations

import json
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.patroni.dynamic_configuration import NO_KEYS, Keys, managed_keys, unsettled_keys
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.plan.steps import Manifest
from pgjobs.keys import MANAGED_KEYS


def recorded(view: View | None) -> Keys:
    """Read the record. An invalid record counts as empty, so that unmanaged keys are never touched.

    It also counts as empty if the Zalando operator has written the StatefulSet since. That operator does not reset
    parameters that are removed from the manifest.
    """
    text = view.metadata.annotations.get(MANAGED_KEYS, "") if view is not None and not view.metadata.adoptable else ""
    try:
        record: Any = json.loads(text or "{}")
        parts = {name: frozenset(map(str, record.get(name, ()))) for name in ("settings", "slots", "parameters")}
    except (ValueError, AttributeError, TypeError):
        return NO_KEYS
    return Keys(**parts)


def dropped_keys(observed: Observed, ctx: Context) -> Keys:
    """Return the keys that were removed from the manifest."""
    return recorded(observed.statefulset) - managed_keys(ctx)


def with_record(observed: Observed, ctx: Context, manifest: Manifest) -> Manifest:
    """Annotate the StatefulSet with the desired keys, and with removed keys that Patroni may still have."""
    dropped, patroni = dropped_keys(observed, ctx), observed.patroni
    if dropped and isinstance(patroni, PatroniCluster) and not isinstance(patroni.dynamic, Unknown) and patroni.dynamic:
        dropped = unsettled_keys(ctx, patroni.dynamic, dropped)
    return written(manifest, managed_keys(ctx) | dropped)


def written(manifest: Manifest, keys: Keys) -> Manifest:
    """Return the manifest with ``keys`` as its record."""
    if not keys:
        return manifest
    parts = {"parameters": keys.parameters, "settings": keys.settings, "slots": keys.slots}
    text = json.dumps({name: sorted(part) for name, part in parts.items() if part}, separators=(",", ":"))
    metadata = manifest["metadata"]
    return {
        **manifest,
        "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), MANAGED_KEYS: text}},
    }
