"""``status.tuning``: the parameters of ``spec.postgresql.tuning``, each with its reason."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict
from typing import Any

from pgherd.desired.patroni.tuned_parameters import tuned_parameters
from pgherd.errors import ManifestError
from pgherd.plan.status.facts import StatusFacts

TUNING = "tuning"


def tuning_status(facts: StatusFacts) -> dict[str, Any]:
    """Return the field, unless the cluster was never tuned. While the manifest is unusable, it keeps its value."""
    listed = facts.previous.get(TUNING, [])
    if facts.context is not None:
        with suppress(ManifestError):
            listed = [asdict(one) for one in tuned_parameters(facts.context)]
    return {TUNING: listed} if listed or TUNING in facts.previous else {}
