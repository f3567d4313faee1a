"""Claims that outlast their members, and the plans that write to them."""

from __future__ import annotations

from typing import Any

from pgherd.plan.plan import Plan
from pgherd.planning.passes import plan_tear_down
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.worlds import NOW, One, deleted, observed

LED = "pgherd.io/led"
KEEP = {"enable_persistent_volume_claim_deletion": False}


def claims(*ordinals: int, **led: str) -> list[dict[str, Any]]:
    """``led``: marks as ``member_ORDINAL``."""
    made = [claim(f"pgdata-acid-demo-{ordinal}", "5Gi") for ordinal in ordinals]
    for ordinal, one in zip(ordinals, made, strict=True):
        if mark := led.get(f"member_{ordinal}"):
            one["metadata"] = {**one["metadata"], "annotations": {LED: mark}}
    return made


def deletion(members: list[One], extra: Any = None, options: Any = KEEP, patroni: str = "", **more: Any) -> Plan:
    around = {"metadata": deleted(), "extra": claims(0, 1) if extra is None else extra, "patroni": patroni}
    return plan_tear_down(observed(members, **around, **more), configuration(**options), NOW).plan


def after(made: Plan, kept: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the claims with the annotations that the plan writes."""
    for step in made.effects:
        for metadata in (one["metadata"] for one in kept if one["metadata"]["name"] == getattr(step, "name", "")):
            annotations = metadata.get("annotations", {}) | step.patch["metadata"]["annotations"]
            metadata["annotations"] = {key: value for key, value in annotations.items() if value}
    return kept
