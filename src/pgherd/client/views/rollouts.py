"""Tells whether a cluster's changes are in effect, from its condition ``RolledOut`` alone."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from pgherd.client.objects import Object, conditions_of
from pgherd.client.views.overview import describe_deletion, unprocessed
from pgherd.conditions.names import ConditionType, Reason


class RolloutState(StrEnum):
    DONE = "Done"
    IN_PROGRESS = "InProgress"
    HELD_BACK = "HeldBack"
    FAILED = "Failed"


class Rollout(msgspec.Struct, frozen=True, rename="camel"):
    """The state of one cluster for a ``generation`` of its manifest. ``message`` says why it is not done."""

    namespace: str
    name: str
    generation: int
    state: RolloutState
    message: str = ""

    @property
    def subject(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def needs_user(self) -> bool:
        """True if waiting does not help."""
        return self.state in (RolloutState.HELD_BACK, RolloutState.FAILED)


_STATES: dict[str, RolloutState] = {Reason.BLOCKED: RolloutState.HELD_BACK, Reason.FAILING: RolloutState.FAILED}


def rollout_of(resource: Object) -> Rollout:
    """Judge a ``postgresql`` resource. A status of an earlier generation proves neither success nor failure."""
    metadata = resource["metadata"]
    return Rollout(metadata["namespace"], metadata["name"], metadata.get("generation", 0), *_state(resource))


def _state(resource: Object) -> tuple[RolloutState, str]:
    if deletion := describe_deletion(resource):
        return RolloutState.FAILED, deletion
    if sentence := unprocessed(resource):
        return RolloutState.IN_PROGRESS, sentence
    condition = conditions_of(resource).get(ConditionType.ROLLED_OUT)
    if condition is None:
        return RolloutState.FAILED, "its status lacks the condition RolledOut. To fix: update the operator"
    if condition.get("status") == "True":
        return RolloutState.DONE, ""
    return _STATES.get(condition.get("reason", ""), RolloutState.IN_PROGRESS), str(condition.get("message", ""))
