"""Steps and failovers → events, with the Zalando operator's reason if it has one (spec lifecycle 0.3)."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.history.ledger import REQUESTED, Cause
from pgherd.plan.databases.rotation_steps import PublishLogin
from pgherd.plan.deletion.tear_down import DELETED, RELEASE
from pgherd.plan.members.resize import ResizePod
from pgherd.plan.operations.steps import ForOperation, StartUpgrade
from pgherd.plan.operations.version import FAILED, SUCCEEDED
from pgherd.plan.steps import Apply, CreateSecret, Delete, Impact, PatchObject, SetSuperuserPassword, Step


@dataclass(frozen=True)
class EventMessage:
    """An event to be recorded. ``type`` is Normal or Warning."""

    reason: str
    message: str
    type: str = "Normal"


UPGRADE = "Major Version Upgrade"
_CREATED = {
    "Service": "Services",
    "Endpoints": "Endpoints",
    "StatefulSet": "StatefulSet",
    "Deployment": "Deployment",
    "CronJob": "CronJob",
    "PodDisruptionBudget": "PodDisruptionBudget",
}
"""Kind of a new object → reason of its event. The first three are the Zalando operator's."""


def event_of(step: Step) -> EventMessage | None:
    """Return the event for the start of a step, or None for routine steps.

    Every step with client impact has an event, worded as in the forecast.
    """
    match inner := step.step if isinstance(step, ForOperation) else step:
        case CreateSecret():
            return EventMessage("Secrets", step.describe())
        case PatchObject(what=what) if what == SUCCEEDED:
            return EventMessage(UPGRADE, step.reason)
        case PatchObject(what=what) if what == FAILED:
            return EventMessage(UPGRADE, step.reason, "Warning")
        case PatchObject(what=what, is_warning=True) if what == RELEASE:
            return EventMessage("Delete", step.reason, "Warning")
    reason = _reason(inner)
    return EventMessage(reason, f"{step.describe()}: {step.reason}") if reason else None


def _reason(step: Step) -> str:
    """Return the event reason, or an empty string if the step has no event."""
    match step:
        case Apply(exists=False) if step.manifest["kind"] in _CREATED:
            return _CREATED[step.manifest["kind"]]
        case PublishLogin():
            return "Secrets"
        case Delete(kind="StatefulSet", reason=reason) if reason == DELETED:
            return "Delete"
        case SetSuperuserPassword() | ResizePod():
            return "Update"
        case StartUpgrade(only_check=False):
            return UPGRADE
    match step.impact:
        case Impact.NONE:
            return ""
        case Impact.SWITCHOVER:
            return "Switchover"
        case Impact.DESTROY if step.reason == DELETED:
            return "Delete"
    return "Update"


def failover_event(cause: Cause) -> EventMessage | None:
    """Return the event for a leader change that no step caused; None if the same member leads again."""
    if cause.led_before:
        return None
    when = f" at {cause.at:%Y-%m-%d %H:%M:%S} UTC" if cause.at else ""
    if cause.by == REQUESTED:
        return EventMessage("Switchover", f"{cause.note}{when}, as requested through {REQUESTED}")
    return EventMessage("Failover", f"{cause.note}{when}{f', after {cause.by}' if cause.by else ''}", "Warning")


def failure_reason(summary: str) -> str:
    """Return the warning reason for a ``PostgresClusterStatus``."""
    return {"CreateFailed": "Create", "Creating": "Create", "UpdateFailed": "Update"}.get(summary, "Sync")
