"""Tells whether a cluster's changes are in effect, from its status, its pods and the operator's configuration."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from enum import StrEnum

import msgspec

from pgherd.client.objects import Object, conditions_of
from pgherd.client.session import ReadingSession
from pgherd.client.views.overview import describe_deletion, unprocessed
from pgherd.client.views.templates import awaited
from pgherd.conditions.details import details_of
from pgherd.conditions.names import ConditionType, Reason
from pgherd.errors import Forbidden
from pgherd.fields.seen_configuration import SeenConfiguration, configuration_version, seen_configuration_in
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CONFIG_MAPS, OPERATOR_CONFIGURATIONS, PODS
from pgjobs.keys import MAINTENANCE_UNTIL
from pgjobs.values import parse_time

TAKEN_BACK = "the manifest no longer has this change. To fix: make it where the manifest comes from, for example in Git"
POD_ENDED = "a member's pod has ended, and the status does not show that yet"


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


class ConfigurationVersions:
    """Reads the present versions of the configurations that the statuses of clusters name.

    One that the user may not read is asked for only once, and not awaited: that user has hardly just edited it.
    """

    def __init__(self, session: ReadingSession) -> None:
        self._session = session
        self._forbidden: set[str] = set()

    async def read(self, clusters: Iterable[Object]) -> dict[str, str]:
        """Return ``KIND NAMESPACE/NAME`` → version. Call this after reading the clusters."""
        named = {str(seen): seen for one in clusters if (seen := seen_configuration_in(one.get("status"))).name}
        versions = {name: await self._version(seen) for name, seen in named.items() if name not in self._forbidden}
        return {name: version for name, version in versions.items() if version}

    async def _version(self, seen: SeenConfiguration) -> str:
        resource = CONFIG_MAPS.whole() if seen.kind == CONFIG_MAPS.kind else OPERATOR_CONFIGURATIONS.whole()
        try:
            found = await self._session.kube.find(resource.at(seen.namespace, seen.name))
        except Forbidden:
            self._forbidden.add(str(seen))
            return ""
        if found is None:
            return ""
        metadata = found["metadata"]
        return configuration_version(metadata["uid"], metadata.get("generation", 0), found.get("data") or {})


def rollout_of(resource: Object, patch: Object | None = None, versions: Mapping[str, str] | None = None) -> Rollout:
    """Judge a ``postgresql`` resource. A status of an earlier generation proves neither success nor failure.

    ``patch`` is the merge patch whose effect is awaited. It has failed if someone has taken it back. ``versions`` come
    from :class:`ConfigurationVersions`. A rejected configuration does not hold back the effect of a patch.
    """
    metadata = resource["metadata"]
    seen = seen_configuration_in(resource.get("status"))
    version = (versions or {}).get(str(seen))
    state, message = _state(resource)
    if not _holds(resource, patch or {}):
        state, message = RolloutState.FAILED, TAKEN_BACK
    elif version not in (None, seen.version) and not describe_deletion(resource):
        state, message = RolloutState.IN_PROGRESS, f"the operator has not yet applied the last edit of {seen} to it"
    elif version and seen.rejected and state is RolloutState.DONE and not patch:
        fix = f"correct the errors that kubectl describe -n {seen.namespace} {seen.kind.lower()} {seen.name} shows"
        state, message = RolloutState.HELD_BACK, f"the operator has rejected {seen}. To fix: {fix}"
    return Rollout(metadata["namespace"], metadata["name"], metadata.get("generation", 0), state, message)


async def confirmed(session: ReadingSession, resource: Object, rollout: Rollout) -> Rollout:
    """Compare a rollout that is done with the pods, because the status learns of a pod's deletion a moment later."""
    status = resource.get("status") or {}
    if not (status.get("selector") and status.get("readyMembers")):
        return rollout
    try:
        pods = await session.kube.list(PODS, Selection(rollout.namespace, status["selector"]))
    except Forbidden as refusal:
        session.unread.add("whether a pod has just ended", refusal)
        return rollout
    if sum(pod.status.phase == "Running" and not pod.metadata.deleting for pod in pods) >= status["readyMembers"]:
        return rollout
    return msgspec.structs.replace(rollout, state=RolloutState.IN_PROGRESS, message=POD_ENDED)


def _holds(stored: object, sent: object) -> bool:
    """True if the stored value has all that was sent. The API server adds defaults to the items of lists."""
    if isinstance(sent, Mapping):
        fields = stored if isinstance(stored, Mapping) else {}
        return all(_holds(fields.get(name), value) for name, value in sent.items())
    if isinstance(sent, list) and isinstance(stored, list):
        return len(stored) == len(sent) and all(map(_holds, stored, sent))
    return stored == sent


def _state(resource: Object) -> tuple[RolloutState, str]:
    if deletion := describe_deletion(resource):
        return RolloutState.FAILED, deletion
    if sentence := unprocessed(resource):
        return RolloutState.IN_PROGRESS, sentence
    condition = conditions_of(resource).get(ConditionType.ROLLED_OUT)
    if condition is None:
        return RolloutState.FAILED, "its status lacks the condition RolledOut. To fix: update the operator"
    if condition.get("status") == "True":
        if (template := awaited(resource)) is None:
            return RolloutState.DONE, ""
        message, needs_user = template
        return (RolloutState.FAILED if needs_user else RolloutState.IN_PROGRESS), message
    if details_of([condition], ConditionType.ROLLED_OUT).awaits_window and _ignores_windows(resource):
        return RolloutState.IN_PROGRESS, "the operator has not yet seen that maintenance windows are ignored"
    return _STATES.get(condition.get("reason", ""), RolloutState.IN_PROGRESS), str(condition.get("message", ""))


def _ignores_windows(resource: Object) -> bool:
    until = parse_time((resource["metadata"].get("annotations") or {}).get(MAINTENANCE_UNTIL))
    return until is not None and datetime.now(UTC) < until
