"""Writes a cluster's status when it changes, with the related events.

A transient failure, such as a conflict or a busy server, is reported only after :data:`PATIENCE` in a row. A flapping
status is worse than one that is a few seconds late.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import islice

from pgherd.act.outcome import Failure, Outcome
from pgherd.api.conditions import FAILED, ClusterStatus, Reason
from pgherd.conditions.details import details_of
from pgherd.conditions.problems import is_problem
from pgherd.controllers.events import EventMessage, event_of, failover_event, failure_reason
from pgherd.errors import Conflict, NotFound, Overloaded, PgherdError, Unreachable
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status
from pgherd.facts.objects.shared_objects import ObjectReference
from pgherd.facts.observed import Observed
from pgherd.history.ledger import Cause
from pgherd.kube.client import Kube
from pgherd.kube.events import BURST, Recorder
from pgherd.kube.resources import POSTGRESQLS
from pgherd.lanes import computed
from pgherd.plan.status.derive import Status, derive_status, same
from pgherd.plan.status.evidence import Gaps, bridged
from pgherd.plan.steps import Step
from pgherd.planning.passes import PlannedPass, is_deleting
from pgjobs.values import format_time

logger = logging.getLogger(__name__)
steps_logger = logging.getLogger("pgherd.controllers.postgresql")
"""Users select the steps in the JSON log by this name."""

PATIENCE = 3
_WITH_OWN_EVENTS = ("Ready", "ConfigurationValid")
"""Any other condition raises a warning event when it is False, and that is a problem."""


def is_transient(error: PgherdError) -> bool:
    """True if the error is transient, so a retry may succeed."""
    if isinstance(error, Conflict):
        return error.reason != "ForeignObject"
    return isinstance(error, Overloaded | Unreachable)


@dataclass(frozen=True)
class Reporter:
    """Writes the status subresource and events."""

    kube: Kube
    recorder: Recorder = field(repr=False)
    gaps: dict[Key, Gaps] = field(default_factory=dict)
    """The conditions that have lost their evidence, and are not ``Unknown`` yet."""
    failed: dict[Key, Outcome] = field(default_factory=dict, repr=False)
    """The failures that the last pass has reported."""

    def evict(self, key: Key) -> None:
        """Forget a cluster that is gone, or that belongs to another operator."""
        self.gaps.pop(key, None)
        self.failed.pop(key, None)

    def tell(self, observed: Observed, message: EventMessage) -> None:
        """Record one event on the resource."""
        resource = observed.resource
        if resource is not None:
            metadata = resource.metadata
            about = ObjectReference(
                api_version=POSTGRESQLS.api_version,
                kind=POSTGRESQLS.kind,
                namespace=metadata.namespace,
                name=metadata.name,
                uid=metadata.uid,
            )
            self.recorder.record(about, message.type, message.reason, message.message)

    def announce(self, observed: Observed, step: Step) -> None:
        """Log the start of a step, and record its event if it has one."""
        steps_logger.info("%s: %s (%s)", observed.key, step.describe(), step.reason)
        if (message := event_of(step)) is not None:
            self.tell(observed, message)

    def tell_failovers(self, observed: Observed, failovers: Iterable[Cause]) -> None:
        """Record an event for each change of the primary that the operator did not cause."""
        for message in filter(None, map(failover_event, failovers)):
            self.tell(observed, message)

    async def report(
        self, planned: PlannedPass, outcome: Outcome, failures_before: int, *, gone: bool = False
    ) -> PostgresqlResource | None:
        """Write the status if it says something new, with the events that belong to the change.

        Returns the resource as it was written, None when nothing was. One that is ``gone`` gets only events: a new
        cluster may already have its name.
        """
        key = planned.observed.key
        outcome = _only(outcome, lambda failure: failures_before >= PATIENCE or not is_transient(failure.error))
        self.failed.pop(key, None)
        if outcome.failed and not gone:
            self.failed[key] = outcome
        return await self._report(planned, outcome, gone=gone)

    async def report_meanwhile(self, planned: PlannedPass) -> PostgresqlResource | None:
        """Like :meth:`report`, while the pass still acts. A step that has failed stays named until its retry ends."""
        outcome = self.failed.get(planned.observed.key, Outcome())
        steps = await computed(lambda: {step.describe() for step in planned.plan.steps})
        return await self._report(planned, _only(outcome, lambda failure: failure.step.describe() in steps))

    async def _report(self, planned: PlannedPass, outcome: Outcome, *, gone: bool = False) -> PostgresqlResource | None:
        resource = planned.observed.resource
        if resource is None:
            return None
        gaps = self.gaps.pop(resource.key, {})
        status, events, gaps = await computed(_news, planned, resource, outcome, gaps)
        if gaps:
            self.gaps[resource.key] = gaps
        for event in events:
            self.tell(planned.observed, event)
        return await self._write(resource, status) if status is not None and not gone else None

    async def _write(self, resource: PostgresqlResource, status: Status) -> PostgresqlResource | None:
        ref = POSTGRESQLS.at(resource.metadata.namespace, resource.metadata.name)
        try:
            return await self.kube.patch(ref, {"status": status}, subresource="status")
        except NotFound:
            logger.debug("%s: gone before its status could be written", ref)
            return None


def _only(outcome: Outcome, counts: Callable[[Failure], bool]) -> Outcome:
    """Return the outcome with only the failures that count."""
    kept = ((concern, tuple(filter(counts, failures))) for concern, failures in outcome.failed.items())
    return replace(outcome, failures={concern: failures for concern, failures in kept if failures})


def _news(
    planned: PlannedPass, resource: PostgresqlResource, outcome: Outcome, gaps: Gaps
) -> tuple[Status | None, list[EventMessage], Gaps]:
    """Return the status if it has changed, as many of its events as the recorder would accept, and its gaps."""
    failed_steps = [(failure.step, str(failure)) for failures in outcome.failed.values() for failure in failures]
    failures = [message for _, message in failed_steps]
    if failures:
        failures += outcome.waiting
    if is_deleting(planned.observed) and not planned.plan.blocked and not failures:
        return None, [], {}  # it will be gone in a moment
    previous = read_status(resource)
    facts = replace(planned.account(failures), failed_steps=failed_steps)
    status = derive_status(facts, format_time(datetime.now(UTC)))
    only_waits = not planned.plan.effects and not planned.plan.blocked
    status, gaps = bridged(status, previous, gaps, time.monotonic(), only_waits=only_waits)
    if same(previous, status):
        return None, [], gaps
    return status, list(islice(_events(planned, previous, status), BURST)), gaps


def _events(planned: PlannedPass, previous: Status, status: Status) -> Iterator[EventMessage]:
    before, after = previous.get("PostgresClusterStatus", ""), status["PostgresClusterStatus"]
    if after == ClusterStatus.CREATING and not before:
        yield EventMessage("Create", "the cluster is being created")
    if after in (*FAILED, ClusterStatus.INVALID) and (faults := _faults(status)):
        reason = "Delete" if is_deleting(planned.observed) else failure_reason(after)
        yield EventMessage(reason, "; ".join(faults), "Warning")
    for condition in status["conditions"]:
        kind = condition["type"]
        is_known = _is_alarm(previous, kind) and condition["message"] == _message(previous, kind)
        if _is_alarm(status, kind) and not is_known:
            yield EventMessage(condition["reason"], condition["message"], "Warning")
    for blocked in planned.plan.blocked:
        if blocked.alarm and str(blocked) not in _message(previous, "Progressing"):
            yield EventMessage(failure_reason(after), str(blocked), "Warning")
    for advice in planned.advice:
        if advice.message not in _message(previous, "ConfigurationValid"):
            yield EventMessage(advice.reason, advice.message, "Warning")


def _faults(status: Status) -> list[str]:
    """Return why a cluster has failed. A short time without a primary, as in a switchover, is worth no event."""
    invalid, degraded = _condition(status, "ConfigurationValid"), _condition(status, "Degraded")
    if invalid["status"] == "False" or degraded["reason"] == Reason.STEP_FAILED:
        return [one["message"] for one, bad in ((degraded, "True"), (invalid, "False")) if one["status"] == bad]
    problem = _condition(status, "Stalled")
    # A refusal has the event of its blocked change.
    return [problem["message"]] if problem.get("status") == "True" and problem["reason"] != Reason.REFUSED else []


def _is_alarm(status: Status, kind: str) -> bool:
    condition = _condition(status, kind)
    if condition.get("reason") in (Reason.CLAIM_DELETED, Reason.DATA_LOST):
        return True
    if kind in _WITH_OWN_EVENTS or condition.get("status") != "False" or not is_problem(condition):
        return False
    if kind == "InSync":
        return not _condition(status, "Reconciling")  # during a change, a parameter may wait for its restart
    if kind != "ReplicaService":
        return True
    # Each switchover or restart leaves a cluster of two without a replica for a moment.
    problem = _condition(status, "Stalled")
    if problem.get("status") == "True" or problem.get("reason") == Reason.FAILING:
        return True
    return not _condition(status, "Reconciling") and details_of(status["conditions"], kind).replicas_lag


def _condition(status: Status, kind: str) -> Mapping[str, str]:
    """The condition of this type; empty if there is none."""
    return next((condition for condition in status.get("conditions") or () if condition.get("type") == kind), {})


def _message(status: Status, kind: str) -> str:
    return _condition(status, kind).get("message", "")
