"""Plans one pass, and reports its effects on pods and volumes. Question and answer are JSON, so they can be cached."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

from pgherd.planning.passes import plan_tear_down
from tests.pgherd.plan import worlds

KEEP_VOLUMES = {"enable_persistent_volume_claim_deletion": False, "pod_management_policy": "parallel"}


@cache
def plan_pass(question: str) -> str:
    """Return the effects of the pass, and the reason why it refuses to start members."""
    asked = json.loads(question)
    members = [worlds.One(**member) for member in asked["members"]]
    if asked["deleted"]:
        seen = worlds.observed(members, metadata=worlds.deleted(), **_surroundings(asked))
        plan = plan_tear_down(seen, worlds.configuration(**KEEP_VOLUMES), worlds.NOW).plan
    else:
        plan = worlds.plan(members, **_surroundings(asked))
    refusal = "".join(blocked.because for blocked in plan.blocked if blocked.what == "the start of the members")
    return json.dumps({"effects": list(filter(None, map(_effect, plan.effects))), "refusal": refusal})


def _surroundings(asked: dict[str, Any]) -> dict[str, Any]:
    objects = [("PersistentVolumeClaim", f"pgdata-acid-demo-{one}", marks) for one, marks in asked["claims"].items()]
    objects += [("ConfigMap", "acid-demo-config", {"initialize": "7"})] * asked["has_state"]
    extra = [
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "annotations": annotations}}
        for kind, name, annotations in objects
    ]
    without = ["StatefulSet/acid-demo"] if asked["replicas"] is None else []
    was = {**asked["spec"], "numberOfInstances": asked["replicas"] or 0, "hibernated": False}
    return {"spec": asked["spec"], "was": was, "options": KEEP_VOLUMES, "extra": extra, "without": without}


def _effect(step: Any) -> list[Any] | None:
    match type(step).__name__, getattr(step, "kind", ""):
        case "PatchObject", "PersistentVolumeClaim" if "annotations" in step.patch["metadata"]:
            return ["annotate", int(step.name[-1]), step.patch["metadata"]["annotations"]]
        case "Switchover", _:
            return ["promote", int(step.candidate[-1])]
        case "Delete", "Pod":
            return ["stop", int(step.name[-1])]
        case "Delete", "StatefulSet":
            return ["scale", None]
        case "Apply", _ if step.manifest["kind"] == "StatefulSet":
            return ["scale", step.manifest["spec"]["replicas"]]
    return None
