"""A strategy that combines variations."""

from __future__ import annotations

from typing import Any

from hypothesis import strategies as st

from pgherd.desired.context import Context
from pgherd.desired.pods.security import is_restricted
from tests.pgherd.desired.contexts import context, manifest
from tests.pgherd.desired.variations import VARIATIONS

# Prerequisites of the variations of these facts, in any combination.
FACTS = {"pod_secret_keys": ["A"], "pod_configmap": {"A": "1"}, "backup_secret_keys": ["A"], "statefulset_exists": True}


@st.composite
def combinations(draw: st.DrawFn) -> Context:
    """Combine a few variations. If two set the same field, the later one wins."""
    names = draw(st.lists(st.sampled_from(sorted(VARIATIONS)), min_size=2, max_size=6, unique=True))
    spec: dict[str, Any] = {}
    options: dict[str, Any] = {}
    facts: dict[str, Any] = dict(FACTS)
    for name in names:
        variation = VARIATIONS[name]
        spec |= {**variation.base, **variation.spec}
        options |= variation.options
        facts |= variation.facts
    # Restricted pods as root are an error on purpose.
    root = spec.get("spiloRunAsUser", options.get("spilo_runasuser")) == 0
    made = context(manifest(**spec), options, **facts)
    if root and is_restricted(made):
        return context(manifest(**{**spec, "podSecurityRestricted": False}), options, **facts)
    return made
