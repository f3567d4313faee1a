"""``pgherd plan``: all steps that the operator would take, in order, before any of them happens."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC
from typing import Any

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.results.plans import ClusterPlan, PlannedStep, Totals
from pgherd.client.session import Session
from pgherd.client.views.plans import plan_of
from pgherd.client.views.preview import Scenario, preview_cluster
from pgherd.forecast.durations import in_words, roughly
from pgherd.forecast.headline import NO_STEPS
from pgherd.plan.steps import Impact, describe_impact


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
) -> ClusterPlan:
    """Print and return what the operator would do now, or after a merge patch of the manifest."""
    return await show_scenario(session, name, options, Scenario(now=options.now, patch=patch))


async def show_scenario(session: Session, name: str, options: PlanOptions, scenario: Scenario) -> ClusterPlan:
    """Print and return what the operator would do after the action that is ``scenario``."""
    plan = await read_plan(session, name, options, scenario)
    show_plan(session, plan, options)
    return plan


async def read_plan(session: Session, name: str, options: PlanOptions, scenario: Scenario) -> ClusterPlan:
    preview = await preview_cluster(session, name, options.configuration, scenario)
    return await plan_of(session, preview, detailed=options.reasons or options.form.for_programs)


def show_plan(session: Session, plan: ClusterPlan, options: PlanOptions) -> None:
    """Print a forecast. Sentences that the session has already printed are left out of the table."""
    new = tuple(sentence for sentence in plan.not_seen if sentence not in session.unread.sentences)
    output.result(plan, options.form, lambda _: print_plan(replace(plan, not_seen=new), options))


def _noticed(totals: Totals, *, has_faults: bool = False, is_dangerous: bool = False) -> str:
    """Count the steps that clients notice, and add the duration."""
    counts = {**totals.impacts, "revoked privileges": totals.revocations}
    noticed = ", ".join(f"{describe_impact(impact)} ({count})" for impact, count in counts.items() if count)
    length = f"all steps together take {roughly(totals.seconds)}"
    if has_faults and not noticed:
        return f"the plan is incomplete because of the errors below; {length}"
    nothing = " nothing of the steps, but read the warnings below" if is_dangerous else " nothing"
    return f"clients notice{f': {noticed}' if noticed else nothing}; {length}"


def _waits(steps: Sequence[PlannedStep]) -> Iterator[str]:
    """Describe why steps wait, and when their maintenance window opens."""
    begins = None
    for step in steps:
        if step.begins and step.begins != begins:
            begins = step.begins
            yield f"from step {step.number} on: not before {begins.astimezone(UTC):%A %Y-%m-%d %H:%M} UTC"
        for reason in step.waits_for:
            yield f"step {step.number} waits: {reason}"


def _print_table(steps: Sequence[PlannedStep], *, everything: bool) -> None:
    """Print a row for each group of similar steps, or with ``everything`` for each step."""
    groups: dict[int, list[PlannedStep]] = {}
    for step in steps:
        groups.setdefault(step.number if everything else step.group, []).append(step)
    rows = []
    for number, group in groups.items():
        alike = f" and {len(group) - 1} like it" if len(group) > 1 else ""
        seconds = sum(step.seconds for step in group)
        rows.append([number, group[0].step + alike, describe_impact(group[0].impact), in_words(seconds)])
    output.table(["#", "STEP", "IMPACT", "ABOUT"], rows)
    if len(rows) < len(steps):
        output.say(f"with -o wide, the plan lists all {len(steps)} steps", style="dim")


def _print_without_steps(plan: ClusterPlan) -> None:
    if plan.is_held_back or plan.refused:
        output.say(f"{plan.cluster}: no step is possible")
    elif plan.has_tenants:
        output.say(f"{plan.cluster}: nothing to do for the cluster. Its PostgresDatabase objects are not previewed")
    elif not plan.ends_deletion_protection:
        output.say(f"{plan.cluster}: nothing to do")


def print_plan(plan: ClusterPlan, options: PlanOptions) -> None:
    steps = plan.steps
    if plan.ends_deletion_protection:
        output.verbatim(f"{plan.cluster}: this edit ends the deletion protection", style="yellow")
    if steps and plan.intent:
        output.verbatim(f"{plan.cluster}: {'; '.join(plan.intent)}", style="bold")
    if not steps:
        _print_without_steps(plan)
    elif options.reasons:
        for step in steps:
            impact = "" if step.impact == Impact.NONE else f"   [{step.impact}]"
            output.say(f"{step.number:>2}  {step.step}{impact}", style="bold")
            output.say(f"    because {step.reason}")
            output.say(f"    takes {roughly(step.seconds)}")
            for change in step.changes:
                output.say(f"      {change}")
    else:
        _print_table(steps, everything=options.form is Format.WIDE)
    for sentence in _waits(steps):
        output.say(sentence, style="yellow")
    if steps or plan.impacts:
        output.say(_noticed(plan, has_faults=bool(plan.faults), is_dangerous=bool(plan.dangerous)))
    if plan.headline != NO_STEPS:
        output.verbatim(plan.headline, style="bold")
    for note in plan.notes:
        output.say(f"note        {note}")
    if plan.at_once is not None:
        output.say(f"with --now, which ignores maintenance windows, {_noticed(plan.at_once)}. {plan.at_once.headline}")
    for blocked in plan.held_back:
        output.say(f"held back   {blocked.what}: {blocked.because}", style="yellow")
    for reason in plan.waits_for if not steps else ():
        output.say(f"waits for   {reason}")
    for sentence in plan.not_tried:
        output.say(f"not tried   {sentence}")
    for fault in plan.faults:
        output.say(f"error       {fault}", style="red")
    if options.reasons:
        output.say(f"settings    {plan.configuration}")
    if plan.notices:
        output.say()
        output.say("Warnings about the manifest:", style="bold")
        for warning in plan.notices:
            output.say(f"  {warning}", style="yellow")
    for sentence in plan.not_seen:
        output.not_seen(sentence)
