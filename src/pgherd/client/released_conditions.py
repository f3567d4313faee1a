"""Reads the facts that the released schema of the status has only in the message of a condition."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from pgherd.facts.instances import START_FAILURE
from pgherd.facts.refusals import REFUSES

_FIX_MARKERS = ("To fix: ", "Cure: ")
"""Prefixes of advice in a message, which means that the user must act. Older pod images write the second one."""
_FAILS_AGAIN = (START_FAILURE, REFUSES, "CrashLoopBackOff", "ImagePullBackOff")
"""Failures that are retried forever and do not go away by themselves."""


class RolloutWait(NamedTuple):
    """Why a cluster waits for a rollout slot. ``shared_reason`` omits the advice that names this cluster."""

    reason: str
    shared_reason: str


def rollout_wait(conditions: Iterable[Mapping[str, Any]]) -> RolloutWait | None:
    """Return why the cluster with these conditions waits for a rollout slot, or None if it does not."""
    for condition in conditions:
        if condition.get("type") == "Progressing" and condition.get("reason") == "OthersFirst":
            reason = str(condition["message"]).rpartition("held back: ")[2]
            return RolloutWait(reason, shared_reason=reason.partition("; pgherd now ")[0])
    return None


def quoted_refusals(conditions: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return the messages that quote Kubernetes' refusal of a pod or a volume."""
    quoting = (one for one in conditions if one.get("type") in ("Degraded", "Dumped", "BackupProved"))
    return [one["message"] for one in quoting if REFUSES in one.get("message", "")]


def is_stuck(condition: Mapping[str, Any]) -> bool:
    """True if a bad condition reports a failure that repeats, or a change that waits for the user's fix."""
    markers = _FAILS_AGAIN + (_FIX_MARKERS if condition.get("reason") == "Blocked" else ())
    return any(marker in (condition.get("message") or "") for marker in markers)


def lacks_primary_without_cause(condition: Mapping[str, Any]) -> bool:
    """True if the condition reports a missing primary, and the operator sees no cause."""
    return condition.get("message") == "no member accepts writes"
