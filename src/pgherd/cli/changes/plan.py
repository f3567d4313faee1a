"""``pgherd plan``: all steps that the operator would take, in order, before any of them happens."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.session import Session
from pgherd.client.views.preview import ClusterPreview, Scenario, preview_cluster
from pgherd.errors import Invalid, KubernetesError, ManifestError
from pgherd.facts.objects.differences import differences
from pgherd.forecast.durations import in_words, roughly
from pgherd.forecast.forecast import Forecast, ForecastStep
from pgherd.forecast.similar_steps import similar_steps
from pgherd.kube.resources import resource_of
from pgherd.plan.databases.access_steps import RevokePrivileges
from pgherd.plan.plan import Plan
from pgherd.plan.steps import Apply, Impact, PatchDynamicConfiguration, Step, Wait, describe_impact, leaves
from pgherd.plan.tenants.warnings import DESTROYS_TENANT
from pgjobs.values import format_time


@dataclass(frozen=True)
class PlanOptions:
    """Options of ``plan``.

    ``configuration`` is NAMESPACE/NAME, or empty to detect it. ``now`` ignores maintenance windows.
    """

    reasons: bool = False
    form: Format = Format.TABLE
    configuration: str = ""
    now: bool = False


async def show(invocation: Invocation, name: str, options: PlanOptions) -> None:
    """Print what the operator would do now; nothing is changed."""
    async with invocation.session() as session:
        await show_one(session, name, options)


async def show_one(
    session: Session, name: str, options: PlanOptions, patch: Mapping[str, Any] | None = None
) -> dict[str, Any]:
    """Print what the operator would do now, or after a merge patch of the manifest, and return it as plain data."""
    return await show_scenario(session, name, options, Scenario(now=options.now, patch=patch))


async def show_scenario(session: Session, name: str, options: PlanOptions, scenario: Scenario) -> dict[str, Any]:
    """Print what the operator would do after the action that is ``scenario``, and return it as plain data."""
    result = await preview_cluster(session, name, options.configuration, scenario)
    facts = await facts_of(session, result, options)
    show_facts(session, facts, options)
    return facts


async def preview_one(session: Session, manifest: Mapping[str, Any], options: PlanOptions) -> dict[str, Any]:
    """Print the forecast for one manifest in the session's namespace, and return it as plain data."""
    result = await preview_cluster(
        session, manifest["metadata"]["name"], options.configuration, Scenario(manifest=manifest, now=options.now)
    )
    facts = await facts_of(session, result, options)
    show_facts(session, facts, options)
    return facts


def show_facts(session: Session, facts: dict[str, Any], options: PlanOptions) -> None:
    """Print a forecast. Sentences that the session has already printed are left out of the table."""
    if options.form.for_programs:
        output.data(facts, options.form)
    else:
        new = [sentence for sentence in facts["notSeen"] if sentence not in session.unread.sentences]
        print_plan({**facts, "notSeen": new}, options)


async def facts_of(session: Session, result: ClusterPreview, options: PlanOptions) -> dict[str, Any]:
    """The forecast as plain data. ``pass`` numbers the operator's passes. At most one step per pass affects clients."""
    detailed = options.reasons or options.form.for_programs
    plan, ahead = result.planned.plan, result.forecast
    steps = ahead.changes or tuple(ForecastStep(1, "", step) for step in plan.effects)
    first_alike = {index + 1: group[0] + 1 for group in similar_steps(steps) for index in group}
    advice, context = result.planned.advice, result.planned.context
    dropped_tenants = sum(warning.reason == DESTROYS_TENANT for warning in advice)
    return {
        "cluster": str(plan.cluster),
        "configuration": result.configuration,
        "intent": list(result.intent),
        "endsDeletionProtection": result.ends_protection,
        "steps": [
            {
                "number": number,
                "group": first_alike[number],
                "pass": forecast.number,
                "step": forecast.step.describe(),
                "subject": forecast.step.subject,
                "impact": str(forecast.step.impact),
                "reason": forecast.step.reason,
                "seconds": forecast.seconds,
                "begins": format_time(forecast.begins) if forecast.begins else None,
                "waitsFor": list(forecast.waits_for),
                "changes": await _changes(session, forecast.step) if detailed and forecast.number == 1 else [],
            }
            for number, forecast in enumerate(steps, 1)
        ],
        **_totals(replace(ahead, steps=steps), dropped_tenants),
        "hasTenants": context is not None and context.postgresql.spec.tenants is not None,
        "dangerous": [warning.fault.path for warning in advice if warning.reason == "ParameterDangerous"],
        "notes": list(ahead.notes),
        "atOnce": _totals(result.at_once) if result.at_once is not None else None,
        "heldBack": [
            {"what": blocked.what, "because": blocked.because}
            for blocked in (ahead.blocked if ahead.steps else plan.blocked)
        ],
        "waitsFor": list(dict.fromkeys(step.reason for step in plan.steps if isinstance(step, Wait))),
        "refused": isinstance(result.planned.observed.manifest, ManifestError),
        "faults": _faults(result, plan),
        "notices": [warning.message for warning in advice],
        "heldParameters": {fault.path: str(fault) for fault in (context.verdicts.refused_settings if context else ())},
        "notTried": result.untried,
        "notHandled": [],  # every field is handled; users' scripts may read the key
        "notSeen": [*session.unread.sentences, *result.blind, *result.forecast.unforeseen],
    }


def _totals(forecast: Forecast, dropped_tenants: int = 0) -> dict[str, Any]:
    """Total client impact, duration and write pause of all steps."""
    impacts = Counter(_impacts([item.step for item in forecast.steps]))
    return {
        "impacts": dict(impacts + Counter({str(Impact.DESTROY): dropped_tenants})),
        "seconds": forecast.seconds,
        "writePause": forecast.write_pause,
        "revocations": sum(isinstance(item.step, RevokePrivileges) for item in forecast.steps),
    }


def _impacts(steps: Sequence[Step]) -> dict[str, int]:
    """Count the steps that affect clients, by impact."""
    return dict(Counter(str(step.impact) for step in steps if step.impact not in (Impact.NONE, Impact.RELOAD)))


def _noticed(facts: Mapping[str, Any]) -> str:
    """Summarize client impact and duration in one sentence."""
    counts = {**facts["impacts"], "revoked privileges": facts["revocations"]}
    noticed = ", ".join(f"{describe_impact(impact)} ({count})" for impact, count in counts.items() if count)
    ends = facts["writePause"] and not any(one.ends_writes for one in Impact if one in facts["impacts"])
    pause = f"; writes pause for {roughly(facts['writePause'])}" if ends else ""
    length = f"all steps together take {roughly(facts['seconds'])}"
    if facts.get("faults") and not noticed:
        return f"the plan is incomplete because of the errors below; {length}"
    nothing = " nothing of the steps, but see the warnings" if facts.get("dangerous") else " nothing"
    return f"clients notice{f': {noticed}{pause}' if noticed else nothing}; {length}"


def _faults(result: ClusterPreview, plan: Plan) -> list[str]:
    manifest = result.planned.observed.manifest
    errors = [*([manifest] if isinstance(manifest, ManifestError) else []), *plan.faults]
    return list(dict.fromkeys(str(fault) for error in errors for fault in error.faults))


def _waits(steps: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Describe why steps wait, and when their maintenance window opens."""
    begins = None
    for step in steps:
        if step["begins"] != begins:
            begins = step["begins"]
            opening = datetime.fromisoformat(begins)
            yield f"from step {step['number']} on: not before {opening:%A %Y-%m-%d %H:%M} UTC"
        for reason in step["waitsFor"]:
            yield f"step {step['number']} waits: {reason}"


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


def _print_table(steps: Sequence[Mapping[str, Any]], *, everything: bool) -> None:
    """Print a row for each group of similar steps, or with ``everything`` for each step."""
    groups: dict[int, list[Mapping[str, Any]]] = {}
    for step in steps:
        groups.setdefault(step["number" if everything else "group"], []).append(step)
    rows = []
    for number, group in groups.items():
        alike = f" and {len(group) - 1} like it" if len(group) > 1 else ""
        seconds = sum(step["seconds"] for step in group)
        rows.append([number, group[0]["step"] + alike, describe_impact(group[0]["impact"]), in_words(seconds)])
    output.table(["#", "STEP", "IMPACT", "ABOUT"], rows)
    if len(rows) < len(steps):
        output.say(f"a plan with -o wide lists all {len(steps)} steps", style="dim")


def is_held_back(facts: Mapping[str, Any]) -> bool:
    """True if the cluster needs a change, but the operator can take no step."""
    return bool(facts["heldBack"]) and not facts["steps"]


def _print_without_steps(facts: Mapping[str, Any]) -> None:
    if is_held_back(facts) or facts["refused"]:
        output.say(f"{facts['cluster']}: no step is possible")
    elif facts["hasTenants"]:
        output.say(f"{facts['cluster']}: no steps, except any for its tenants")
    elif not facts["endsDeletionProtection"]:
        output.say(f"{facts['cluster']}: nothing to do")


def print_plan(facts: dict[str, Any], options: PlanOptions) -> None:
    steps = facts["steps"]
    if facts["endsDeletionProtection"]:
        output.verbatim(f"{facts['cluster']}: this edit ends the deletion protection", style="yellow")
    if steps and facts["intent"]:
        output.verbatim(f"{facts['cluster']}: {'; '.join(facts['intent'])}", style="bold")
    if not steps:
        _print_without_steps(facts)
    elif options.reasons:
        for step in steps:
            impact = "" if step["impact"] == Impact.NONE else f"   [{step['impact']}]"
            output.say(f"{step['number']:>2}  {step['step']}{impact}", style="bold")
            output.say(f"    because {step['reason']}")
            output.say(f"    takes {roughly(step['seconds'])}")
            for change in step["changes"]:
                output.say(f"      {change}")
    else:
        _print_table(steps, everything=options.form is Format.WIDE)
    for sentence in _waits(steps):
        output.say(sentence, style="yellow")
    if steps or facts["impacts"]:
        output.say(_noticed(facts))
    for note in facts["notes"]:
        output.say(f"note        {note}")
    if facts["atOnce"] is not None:
        output.say(f"with --now nothing waits for a window: {_noticed(facts['atOnce'])}")
    for blocked in facts["heldBack"]:
        output.say(f"held back   {blocked['what']}: {blocked['because']}", style="yellow")
    for reason in facts["waitsFor"] if not steps else ():
        output.say(f"waits for   {reason}")
    for sentence in facts["notTried"]:
        output.say(f"not tried   {sentence}")
    for fault in facts["faults"]:
        output.say(f"error       {fault}", style="red")
    if options.reasons:
        for field in facts["notHandled"]:
            output.say(f"not handled {field}")
        output.say(f"settings    {facts['configuration']}")
    if facts["notices"]:
        output.say()
        output.say("Warnings about the manifest:", style="bold")
        for warning in facts["notices"]:
            output.say(f"  {warning}", style="yellow")
    for sentence in facts["notSeen"]:
        output.not_seen(sentence)
