"""Derives ``Reconciling`` and ``Stalled``, the conditions by which Helm, Flux and Argo CD judge a cluster, and
``RolledOut``, for which scripts wait.

Invariant: the first two are never both true, and a healthy cluster has neither. Tools give up or roll back as soon as
``Stalled`` is true, so a problem that may pass is ``Unknown`` until it has lasted. That time starts again with each
generation of the manifest, so a correction is not judged by the failure that it corrects.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import pairwise

import msgspec

from pgherd.api.conditions import ConditionType, Reason
from pgherd.conditions.details import Details, details_of
from pgherd.facts.instances import Instance
from pgherd.facts.reports.member_settings import describe_loading, has_loaded
from pgherd.facts.verdicts import Outcome, Scope
from pgherd.plan.plan import NEW_TEMPLATE, Blocked, DerivedCondition, describe_blocked
from pgherd.plan.status.facts import StatusFacts
from pgherd.plan.steps import PatchDynamicConfiguration, Wait
from pgjobs.values import format_time, parse_time

Conditions = Mapping[ConditionType, DerivedCondition]

AFTER_ERROR = timedelta(minutes=1)
"""Time for a failing step, image pull or container to succeed on a retry."""
AFTER_WAIT = timedelta(minutes=10)
"""Time for a pod to get a node, a volume and its image. A Deployment has the same deadline."""

_NOT_AWAITED = ("grants", "publications", "removal", "departed users", "expired logins", "node drain", "clone expiry")
"""Concerns whose blocked changes delay no rollout. They keep something on purpose, or wait for tables that an
application creates only after the cluster is reported healthy."""
_CHANGE_PODS = ("pods", "template check", "WAL volume", "resize", "restarts", "rolling update", "poolers")
"""Concerns that wait only between two steps of a rollout. Other waits can last as long as an import."""
_LOADING = ("creating replica", "running custom bootstrap script")
"""States of a member that copies data, which may take hours."""


@dataclass(frozen=True)
class _Problem:
    """``patience`` is the time after which it counts as a failure."""

    reason: Reason
    message: str
    patience: timedelta


def awaited(facts: StatusFacts) -> tuple[Blocked, ...]:
    """Return the blocked changes that keep the manifest from being rolled out."""
    # A restart can fail after its generation was reported as rolled out.
    has_failed = facts.context is not None and facts.context.failed_change is not None
    if not facts.pending and not has_failed:
        # The operator's configuration changes the pod template without a new generation.
        return tuple(item for item in _delays(facts) if item.what == NEW_TEMPLATE and item.alarm)
    refused = facts.verdicts.select(Scope.SETTING, Outcome.REFUSED)
    values = dict.fromkeys(Blocked("a setting", str(one.fault)) for one in refused if one.delays_rollout)
    return (*_delays(facts), *values)


def _delays(facts: StatusFacts) -> tuple[Blocked, ...]:
    return tuple(item for one in facts.plan.sections if one.concern not in _NOT_AWAITED for item in one.blocked)


def stalled(facts: StatusFacts, conditions: Conditions, now: str) -> DerivedCondition | None:
    """Return ``Stalled``: true after a failure, unknown while a problem may pass, and None without a problem."""
    stored = facts.stored(ConditionType.STALLED)
    if stored.get("observedGeneration") != facts.generation:
        stored = {}
    was_failing = stored.get("reason") == Reason.FAILING
    problem = _problem(facts, conditions, was_failing=was_failing)
    if problem is None:
        return None
    # A container that keeps crashing shows no error while it starts again.
    reason = Reason.FAILING if was_failing and problem.reason is Reason.UNHEALTHY else problem.reason
    continues = stored.get("reason") == reason
    since = str(stored["lastTransitionTime"]) if continues else now
    if continues and stored["status"] == "True":
        return DerivedCondition(ConditionType.STALLED, True, reason, problem.message, since)
    if datetime.fromisoformat(now) - datetime.fromisoformat(since) >= problem.patience:
        return DerivedCondition(ConditionType.STALLED, True, reason, problem.message, now)
    return DerivedCondition(ConditionType.STALLED, None, reason, problem.message, since)


def reconciling(facts: StatusFacts, conditions: Conditions, *, is_working: bool) -> DerivedCondition | None:
    """Return ``Reconciling``, or None if the cluster is healthy or has failed.

    ``is_working`` is true while the summary is ``Creating`` or ``Updating``.
    """
    kind, problem = ConditionType.RECONCILING, conditions.get(ConditionType.STALLED)
    if problem is not None and problem.status:
        return None
    if is_working or awaited(facts):
        progressing = conditions[ConditionType.PROGRESSING]
        message = problem.message if problem else progressing.message or _symptoms(facts, conditions)
        return DerivedCondition(kind, True, Reason.UPDATING if facts.created else Reason.CREATING, message)
    message = problem.message if problem else _symptoms(facts, conditions)
    return DerivedCondition(kind, True, Reason.RECOVERING, message) if message else None


def rolled_out(
    facts: StatusFacts, conditions: Conditions, work: DerivedCondition | None, now: datetime
) -> DerivedCondition:
    """Return ``RolledOut``. ``work`` is ``Reconciling``.

    Unlike that, it also covers changes of the operator's configuration that have not begun, and parameters that Patroni
    has stored but not loaded.
    """
    verdict, loading, until = _rollout_verdict(facts, conditions, work), facts.loading, _loading_until(facts, now)
    if verdict.status and (loading or until):
        verdict = DerivedCondition(verdict.type, False, Reason.UPDATING, describe_loading(loading))
    return replace(
        verdict, details=msgspec.structs.replace(verdict.details, loading=tuple(loading), loading_until=until)
    )


def _loading_until(facts: StatusFacts, now: datetime) -> str:
    """Return the end of Patroni's loop after a change of parameters, if that lies ahead.

    Only a member that does not report what it has loaded, such as Spilo, needs this timer.
    """
    if all(has_loaded(one, facts.observed.dynamic) is not None for one in facts.observed.instances):
        return ""
    for step, following in pairwise(facts.plan.steps):
        sets_parameters = isinstance(step, PatchDynamicConfiguration) and "parameters" in (
            step.patch.get("postgresql") or {}
        )
        if sets_parameters and isinstance(following, Wait) and facts.created and not facts.failures:
            return format_time(now + timedelta(seconds=following.seconds))
    stored = details_of(facts.previous.get("conditions") or (), ConditionType.ROLLED_OUT).loading_until
    until = parse_time(stored)
    return stored if until is not None and now < until else ""


def _rollout_verdict(facts: StatusFacts, conditions: Conditions, work: DerivedCondition | None) -> DerivedCondition:
    kind, problem = ConditionType.ROLLED_OUT, conditions.get(ConditionType.STALLED)
    if problem is not None and problem.status:
        is_held = problem.reason in (Reason.BLOCKED, Reason.REFUSED)
        return DerivedCondition(kind, False, Reason.BLOCKED if is_held else Reason.FAILING, problem.message)
    delays = tuple(dict.fromkeys((*awaited(facts), *_delays(facts))))
    missing = str(facts.verdicts.against_new_pods or "")
    if held := [item for item in delays if item.needs_user or item.awaits_window or item.because == missing]:
        details = Details(awaits_window=all(item.awaits_window for item in held))
        return DerivedCondition(kind, False, Reason.BLOCKED, describe_blocked(held), details=details)
    if work is not None or delays:
        return DerivedCondition(kind, False, Reason.UPDATING, work.message if work else describe_blocked(delays))
    if facts.plan.effects or any(one.steps for one in facts.plan.sections if one.concern in _CHANGE_PODS):
        return DerivedCondition(kind, False, Reason.UPDATING, conditions[ConditionType.PROGRESSING].message)
    if facts.desired != 0 and conditions[ConditionType.DEGRADED].status is None:
        return DerivedCondition(kind, None, Reason.UNKNOWN, "the health of the members is unknown")
    return DerivedCondition(kind, True, Reason.AS_WANTED)


def _problem(facts: StatusFacts, conditions: Conditions, *, was_failing: bool) -> _Problem | None:
    validity, blocked = conditions[ConditionType.CONFIGURATION_VALID], awaited(facts)
    if not validity.status:
        return _Problem(Reason.INVALID, validity.message, timedelta())
    # Between two crashes, a new cluster looks as if its Patroni lacked permissions.
    if (refused := [item for item in blocked if item.alarm]) and (facts.created or not was_failing):
        return _Problem(Reason.REFUSED, describe_blocked(refused), timedelta())
    symptoms = _symptoms(facts, conditions)
    if errors := tuple(_errors(facts, conditions)):
        return _Problem(Reason.FAILING, symptoms or "; ".join(dict.fromkeys(errors)), AFTER_ERROR)
    has_never_served = not facts.created and facts.desired != 0 and not conditions[ConditionType.READY].status
    if was_failing and not symptoms and has_never_served:
        symptoms = str(facts.stored(ConditionType.STALLED)["message"])  # a new cluster is not degraded between crashes
    if symptoms:
        is_expected = _is_loading(facts) or (not was_failing and _is_starting(facts))
        return None if is_expected else _Problem(Reason.UNHEALTHY, symptoms, AFTER_WAIT)
    stuck = [item for item in blocked if item.seconds is None and item.because != facts.observed.rollout_wait_reason]
    # The wait for the next reading of a refusal is no progress.
    is_polled = any(one.waits_for for one in facts.verdicts.select(Scope.SETTING, Outcome.REFUSED))
    work = facts.plan.effects if is_polled else facts.plan.steps
    if stuck and not any(work):
        return _Problem(Reason.BLOCKED, describe_blocked(stuck), AFTER_ERROR)
    return None


def _symptoms(facts: StatusFacts, conditions: Conditions) -> str:
    """Describe why the cluster does not serve as desired; empty if it does."""
    ready, degraded = conditions[ConditionType.READY], conditions[ConditionType.DEGRADED]
    is_down = not ready.status and facts.desired != 0 and (facts.created or ready.reason is Reason.OBJECT_MISSING)
    if not degraded.status:
        return ready.message if is_down else ""
    # Without a primary, both conditions quote the errors of the members.
    lacking = ready.symptom or ready.message
    return f"{lacking}; {degraded.message}" if is_down else degraded.message


def _errors(facts: StatusFacts, conditions: Conditions) -> Iterator[str]:
    """Yield the known errors. Waiting for a volume or a node is none, and a silent node may be rebooting."""
    yield from facts.failures
    ready = conditions[ConditionType.READY]
    if ready.reason in (
        Reason.READ_ONLY,
        Reason.NO_STANDBY,
        Reason.SWITCH_INCOMPLETE,
        Reason.REPLACED,
        Reason.OBJECT_MISSING,
    ):
        yield ready.message
    for instance in facts.observed.instances:
        is_away = instance.lost or instance.is_unresponsive or instance.terminating
        if not is_away and not instance.is_healthy and (error := _error_of(instance)):
            yield f"{instance.name}: {error}"
    for pooler in facts.observed.poolers:
        if pooler.problem and (pooler.has_container_error or (pooler.rolling and pooler.late)):
            yield pooler.problem


def _error_of(instance: Instance) -> str:
    if instance.has_container_error:
        return instance.trouble
    # If the operator cannot reach Patroni, the message of an earlier container says nothing about a pod that serves.
    serves = instance.member is None and instance.ready and bool(instance.role)
    return "" if serves or _loads(instance) else instance.start_failure


def _loads(instance: Instance) -> bool:
    member = instance.member
    if member is None:
        return False
    return bool(member.copying) or member.state in _LOADING or (member.is_unproven and member.state == "streaming")


def _is_loading(facts: StatusFacts) -> bool:
    """True while a member copies data, or an operation runs that stops the members and has its own deadlines."""
    return any(map(_loads, facts.observed.instances)) or any(
        operation.is_running and operation.kind.replaces_data for operation in facts.observed.operations or ()
    )


def _is_starting(facts: StatusFacts) -> bool:
    """True while a server replays its WAL, which has no time limit."""
    return any(one.member is not None and one.member.state == "starting" for one in facts.observed.instances)
