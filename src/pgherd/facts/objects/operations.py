"""Views of ``PostgresOperation`` objects: the request and its progress."""

from __future__ import annotations

from datetime import datetime, timedelta

from pgherd.facts.objects.view import Part, View
from pgherd.facts.redaction import LAST_APPLIED
from pgherd.fields.operation_kinds import KINDS, UNKNOWN, OperationKind, Queueing
from pgherd.fields.operation_stages import StageName, stage_of
from pgjobs.keys import CREATED_BY


class OperationStep(Part, frozen=True, kw_only=True):
    """One step. ``before`` is the state before the operator acted; the step is complete once it has changed."""

    name: str
    state: str = ""
    message: str = ""
    start_time: str | None = None
    completion_time: str | None = None
    before: dict[str, str] = {}

    def age(self, now: datetime) -> timedelta:
        """Return the time since the step began."""
        return now - datetime.fromisoformat(self.start_time) if self.start_time else timedelta()


class OperationSpec(Part, frozen=True, kw_only=True):
    """Described in :mod:`pgherd.api.operation_spec`."""

    cluster: str = ""
    action: str = ""
    arguments: dict[str, str] = {}
    manifest_generation: int | None = None
    manifest_uid: str = ""
    approved: bool | None = None
    starting_deadline_seconds: int | None = None


class OperationStatus(Part, frozen=True, kw_only=True):
    """Written by the operator only. An empty phase is that of an object that no operator has seen yet."""

    phase: str = ""
    stage: str = ""
    message: str = ""
    start_time: str | None = None
    progress_time: str | None = None
    progress_mark: str = ""
    completion_time: str | None = None
    steps: tuple[OperationStep, ...] = ()
    preconditions: tuple[str, ...] = ()


class PostgresOperation(View, frozen=True, kw_only=True):
    """``pgherd.io/v1alpha1``."""

    spec: OperationSpec = OperationSpec()
    status: OperationStatus = OperationStatus()

    @property
    def kind(self) -> OperationKind:
        return KINDS.get(self.spec.action, UNKNOWN)

    @property
    def runs_beside_queue(self) -> bool:
        return self.kind.queueing is Queueing.BESIDE

    @property
    def diverged(self) -> str:
        """The copy of diverged commits that a ``Confirm`` deletes instead of the data for a rollback; or empty."""
        return self.spec.arguments.get("diverged", "") if self.spec.action == "Confirm" else ""

    @property
    def is_of_pgherd(self) -> bool:
        """True if the operator or a command has created it, and no tool has applied a copy of it since."""
        annotations = self.metadata.annotations
        return CREATED_BY in annotations and LAST_APPLIED not in annotations

    @property
    def is_of_operator(self) -> bool:
        """True if the operator has created it, instead of a user."""
        return self.metadata.annotations.get(CREATED_BY) == "operator"

    @property
    def has_earlier_record(self) -> bool:
        """True if a version that records neither stages nor progress has begun it, and it has not ended."""
        return self.is_running and not (self.status.stage or self.status.progress_time)

    @property
    def is_running(self) -> bool:
        return self.status.phase == "Running"

    @property
    def stage(self) -> StageName | None:
        """The stage that it has reached; None if it has not begun."""
        status = self.status
        if not (status.start_time or status.steps or self.is_running):
            return None
        return stage_of(self.spec.action, status.stage).name

    @property
    def is_finished(self) -> bool:
        return self.status.phase in ("Succeeded", "Failed")

    @property
    def reason(self) -> str:
        """The reason of each step that this operation takes."""
        return f"requested by PostgresOperation {self.metadata.name}"

    def step(self, name: str) -> OperationStep | None:
        """The step of that name, if it has begun."""
        return next((step for step in self.status.steps if step.name == name), None)
