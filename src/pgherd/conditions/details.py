"""The facts of a condition that programs need, so that they do not depend on the wording of its message.

``Ready`` always has the field, and other conditions only if it is not empty.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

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
    awaits_window: bool = False
    """True if only a maintenance window holds the change back."""
    loading: tuple[str, ...] = ()
    """The members that have not loaded the changed configuration yet."""
    loading_until: str = ""
    """The time by which they have, for an image that does not report this."""
    missing_files: str = ""
    """The warning that the image lacks files that the data needs."""


def details_of(conditions: Iterable[Condition], kind: str) -> Details:
    """Return the details of one of a cluster's conditions. They are empty if it is missing, or if they are invalid."""
    condition = next((one for one in conditions if one.get("type") == kind), {})
    try:
        return msgspec.convert(condition.get(DETAILS, {}), Details)
    except msgspec.ValidationError:
        return Details()
