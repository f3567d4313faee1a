"""Turns the preview of a cluster into the result of ``pgherd plan``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

from pgherd.client.results.plans import ClusterPlan, HeldBack, PlannedStep, Totals
from pgherd.client.session import Session
from pgherd.client.views.preview import ClusterPreview
from pgherd.errors import Invalid, KubernetesError, ManifestError
from pgherd.facts.objects.differences import differences
from pgherd.forecast.forecast import Forecast, ForecastStep
from pgherd.forecast.headline import headline
from pgherd.forecast.lost_access import lost_access
from pgherd.forecast.similar_steps import similar_steps
from pgherd.kube.resources import resource_of
from pgherd.plan.plan import Plan
from pgherd.plan.steps import Apply, Impact, PatchDynamicConfiguration, Step, Wait, leaves


async def plan_of(session: Session, result: ClusterPreview, *, detailed: bool = False) -> ClusterPlan:
    """With ``detailed``, dry runs on the API server find the fields that the steps change."""
    plan, ahead = result.planned.plan, result.forecast
    advice, context = result.planned.advice, result.planned.context
    return ClusterPlan(
        **vars(_totals(ahead)),
        cluster=str(plan.cluster),
        configuration=result.configuration,
        intent=tuple(result.intent),
        ends_deletion_protection=result.ends_protection,
        steps=await _steps(session, ahead.changes, detailed=detailed),
        has_tenants=context is not None and context.postgresql.spec.tenants is not None,
        dangerous=tuple(warning.fault.path for warning in advice if warning.reason == "ParameterDangerous"),
        notes=tuple(ahead.notes),
        at_once=_totals(result.at_once) if result.at_once is not None else None,
        held_back=tuple(HeldBack(one.what, one.because) for one in (ahead.blocked if ahead.steps else plan.blocked)),
        waits_for=tuple(dict.fromkeys(step.reason for step in plan.steps if isinstance(step, Wait))),
        refused=isinstance(result.planned.observed.manifest, ManifestError),
        faults=tuple(_faults(result, plan)),
        notices=tuple(warning.message for warning in advice),
        held_parameters={fault.path: str(fault) for fault in (context.verdicts.refused_settings if context else ())},
        not_tried=tuple(result.untried),
        not_seen=(*session.unread.sentences, *result.blind, *result.forecast.unforeseen),
    )


async def _steps(session: Session, steps: Sequence[ForecastStep], *, detailed: bool) -> tuple[PlannedStep, ...]:
    first_alike = {index + 1: group[0] + 1 for group in similar_steps(steps) for index in group}
    planned = [
        PlannedStep(
            number=number,
            group=first_alike[number],
            pass_=forecast.number,
            step=forecast.step.describe(),
            subject=forecast.step.subject,
            impact=forecast.step.impact,
            reason=forecast.step.reason,
            seconds=forecast.seconds,
            begins=forecast.begins,
            waits_for=tuple(forecast.waits_for),
            changes=tuple(await _changes(session, forecast.step)) if detailed and forecast.number == 1 else (),
        )
        for number, forecast in enumerate(steps, 1)
    ]
    return tuple(planned)


def _totals(forecast: Forecast) -> Totals:
    impacts = Counter(_impacts([item.step for item in forecast.steps]))
    return Totals(
        headline=headline(forecast),
        impacts=dict(impacts + Counter({str(Impact.DESTROY): forecast.dropped_tenants})),
        seconds=forecast.seconds,
        write_pause=forecast.write_pause,
        revocations=sum(bool(lost_access(item.step)) for item in forecast.steps),
    )


def _impacts(steps: Sequence[Step]) -> dict[str, int]:
    """Count the steps that affect clients, by impact."""
    return dict(Counter(str(step.impact) for step in steps if step.impact not in (Impact.NONE, Impact.RELOAD)))


def _faults(result: ClusterPreview, plan: Plan) -> list[str]:
    manifest = result.planned.observed.manifest
    errors = [*([manifest] if isinstance(manifest, ManifestError) else []), *plan.faults]
    return list(dict.fromkeys(str(fault) for error in errors for fault in error.faults))


async def _changes(session: Session, step: Step) -> list[str]:
    """The fields that a step changes, according to a dry run on the API server."""
    if isinstance(step, PatchDynamicConfiguration):
        return [f"{path}: {_value(step.patch, path)}" for path in leaves(step.patch)]
    if not isinstance(step, Apply) or not step.exists:
        return []
    # A dry run cannot take over the fields first, so it removes none. It may even be refused because they remain.
    removed = [f"{path}: removed" for path in step.removes]
    resource = resource_of(step.manifest["kind"]).whole()
    try:
        before = await session.kube.get(resource.of(step.manifest))
        after = await session.kube.apply(resource, step.manifest, dry_run=True)
    except KubernetesError as error:
        return removed if removed and isinstance(error, Invalid) else [*removed, f"cannot be compared: {error}"]
    return [*differences(step.manifest["kind"], before, after), *removed]


def _value(patch: dict[str, Any], path: str) -> Any:
    value: Any = patch
    for part in _parts(patch, path):
        value = value[part]
    return "removed" if value is None else value


def _parts(patch: dict[str, Any], path: str) -> list[str]:
    """The keys of a dotted path; keys may hold dots themselves (``auto_explain.log_min_duration``)."""
    for key, value in patch.items():
        if path == key:
            return [key]
        if path.startswith(f"{key}.") and isinstance(value, dict):
            return [key, *_parts(value, path[len(key) + 1 :])]
    return []
