"""A minimal CRD for event streams. It declares no fields."""

from __future__ import annotations

from typing import Any

from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS
from pgherd.kube.resources import EVENT_STREAMS as KIND

EVENT_STREAMS: dict[str, Any] = {
    "apiVersion": CUSTOM_RESOURCE_DEFINITIONS.api_version,
    "kind": CUSTOM_RESOURCE_DEFINITIONS.kind,
    "metadata": {"name": KIND.name},
    "spec": {
        "group": KIND.group,
        "scope": "Namespaced",
        "names": {"plural": KIND.plural, "singular": "fabriceventstream", "kind": KIND.kind},
        "versions": [
            {
                "name": KIND.version,
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object"}},
            }
        ],
    },
}
