"""The facts of a condition that programs need, so that they do not depend on the wording of its message.

``Ready`` always has the field, and other conditions only if it is not empty. Operators up to 0.2.0 do not write it, and
their CRD drops it. Only then are the facts read from the messages, by the words that those releases use.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from pgherd.conditions.names import Reason

DETAILS = "details"
Condition = Mapping[str, Any]


class Details(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    stuck: bool = False
    """True if a failure repeats, or a change waits for the user's fix."""
    refused_by_kubernetes: bool = False
    """True if the message quotes the refusal of a pod or a volume."""
    without_cause: bool = False
    """True if there is no primary, and the operator sees no cause."""
    replicas_lag: bool = False
    """True if ``spec.maxReplicaLag`` keeps a replica out of the Service."""
    rollout_wait: str = ""
    """The reason why the cluster waits for a rollout slot."""
    role_obstacle: str = ""
    """What holds back the start of a stopped cluster, a promotion or a demotion."""
    role_needs_user: bool = False
    """True if that obstacle does not end by itself."""
    missing_files: str = ""
    """The warning that the image lacks files that the data needs."""


def has_details(conditions: Iterable[Condition]) -> bool:
    return any(DETAILS in condition for condition in conditions)


def details_of(conditions: Iterable[Condition], kind: str) -> Details:
    """Return the details of one of a cluster's conditions. They are empty if it is missing, or if they are invalid."""
    by_type = {condition.get("type"): condition for condition in conditions}
    condition = by_type.get(kind, {})
    if not has_details(by_type.values()):
        return _from_earlier_message(condition)
    try:
        return msgspec.convert(condition.get(DETAILS, {}), Details)
    except msgspec.ValidationError:
        return Details()


def _from_earlier_message(condition: Condition) -> Details:
    message, reason = str(condition.get("message") or ""), condition.get("reason")
    failures = ("PostgreSQL does not start", "Kubernetes refuses", "CrashLoopBackOff", "ImagePullBackOff")
    fixes = ("To fix: ", "Cure: ") if reason == Reason.BLOCKED else ()
    _, lacks, files = message.partition("the image lacks files that the data needs")
    return Details(
        stuck=any(words in message for words in (*failures, *fixes)),
        refused_by_kubernetes="Kubernetes refuses" in message,
        without_cause=message == "no member accepts writes",
        replicas_lag="left out by spec.maxReplicaLag" in message,
        rollout_wait=message.rpartition("held back: ")[2] if reason == Reason.OTHERS_FIRST else "",
        missing_files=lacks + files,
    )
