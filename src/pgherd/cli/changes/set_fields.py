"""``pgherd set``, ``scale``, ``hibernate`` and ``wake``: preview and change single fields of a manifest.

The patch carries the resourceVersion of the forecast, so only the change that was shown is applied. Manifests in Git
need the same edit: GitOps would revert the field, and ``pgherd apply`` would report a conflict.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from pgherd.cli import output
from pgherd.cli.arguments import TIMEOUT
from pgherd.cli.changes.awaiting import await_changes, record
from pgherd.cli.changes.plan import PlanOptions, show_one
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.output import Format
from pgherd.cli.polling import LONG_PAUSE, PAUSE, on_interrupt, time_limit
from pgherd.cli.role_obstacle import ObstacleLimit, obstacle_in
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.client.objects import Object, conditions_of, controller_id
from pgherd.client.operations.requests import of_cluster
from pgherd.client.results.changes import ObjectChange, Outcome
from pgherd.client.results.plans import ClusterPlan
from pgherd.client.session import Session
from pgherd.client.settings import UnknownSettings, readable
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.errors import Overloaded, PgherdError, Unreachable
from pgherd.facts.objects.differences import differences
from pgherd.facts.objects.merge_patch import merged
from pgherd.facts.reports.upgrades import read_previous_data
from pgherd.fields.stops import stop_of
from pgherd.kube.resources import POSTGRESQLS
from pgherd.plan.steps import leaves


@dataclass(frozen=True)
class ChangeOptions:
    """Options shared by these commands."""

    yes: bool = False
    dry_run: bool = False
    wait: bool = False
    timeout: float = TIMEOUT
    form: Format = Format.TABLE


async def change(invocation: Invocation, name: str, patch: Mapping[str, Any], options: ChangeOptions) -> None:
    """Change a cluster by a merge patch of its manifest."""
    with output.results(options.form) as results:
        async with invocation.session() as session:
            made = await change_one(session, name, patch, options, results)
        if options.wait:
            await await_changes(invocation, [made], options.timeout, results)


async def change_one(
    session: Session,
    name: str,
    patch: Mapping[str, Any],
    options: ChangeOptions,
    results: output.Results = output.UNRECORDED,
) -> ObjectChange:
    """Show the steps and send the patch. Asks first if clients are affected or a part is held back.

    Raises PgherdError for invalid values.
    """
    resource = await find(session, name)
    desired = merged(resource, patch)
    made = ObjectChange(session.namespace, name, Outcome.UNCHANGED, dry_run=options.dry_run, patch=patch)
    if desired == resource:
        record(results, made)
        output.say(f"postgresql {session.namespace}/{name} already has these values")
        await _await_start(session, resource, patch, options)
        return made
    config = await readable(session, controller_id(resource), name)
    known, new = (validate_object(Document(one, {}), config, created=True).faults for one in (resource, desired))
    if faults := [str(fault) for fault in new if fault not in known]:
        raise PgherdError(f"postgresql {session.namespace}/{name} was not changed: {'; '.join(faults)}")
    plan = await _preview(session, name, patch, options)
    changed = tuple(differences(POSTGRESQLS.kind, resource, desired))
    made = replace(made, outcome=Outcome.CHANGED, differences=changed, plan=plan)
    if desired["spec"].get("numberOfInstances") != resource["spec"].get("numberOfInstances"):
        await _warn_of_lost_rollback(session, name, desired["spec"]["numberOfInstances"])
    edit = ManifestEdit(session, resource, patch)
    edit.announce(output.warn)
    if options.dry_run:
        if desired["spec"] != resource["spec"]:
            output.note(f"without --dry-run, this changes the manifest of {session.namespace}/{name}")
        return record(results, made)
    if _needs_confirmation(plan, patch):
        confirm(f"Change {session.namespace}/{name} on {session.server}?", yes=options.yes)
    await edit.send(as_seen=True)
    output.say(f"postgresqls.acid.zalan.do/{name} changed")
    record(results, made)
    await _await_start(session, resource, patch, options)
    return made


async def _await_start(session: Session, seen: Object, patch: Mapping[str, Any], options: ChangeOptions) -> None:
    """If the patch starts a cluster without members, wait for the operator. Raises PgherdError if it refuses."""
    name, fields, limit = seen["metadata"]["name"], patch.get("spec") or {}, ObstacleLimit(patience=0)
    starts = not {"hibernated", "numberOfInstances"}.isdisjoint(fields) and stop_of(name, fields) is None
    if options.dry_run or not starts or not conditions_of(seen) or seen["status"].get("members") != 0:
        return
    if "hibernated" not in fields and seen["spec"].get("hibernated"):
        return  # it only changes the number of members that a wake will start
    async with time_limit(options.timeout), reporting_delays(session, name):
        with on_interrupt(f"the operator starts {name} without this command, as soon as it can"):
            while True:
                with suppress(Unreachable, Overloaded):
                    resource = await find(session, name)
                    if resource["status"].get("members") or obstacle_in(resource) is None:
                        return
                    limit.check(resource, time.monotonic())
                await asyncio.sleep(PAUSE)


async def _preview(session: Session, name: str, patch: Mapping[str, Any], options: ChangeOptions) -> ClusterPlan | None:
    """Print and return the steps; None if they are unknown. Raises PgherdError if the operator would refuse."""
    try:
        plan = await show_one(session, name, PlanOptions(), patch)
    except UnknownSettings:
        if options.dry_run:
            raise
        output.note("cannot preview this change without the operator's settings", style="yellow")
        return None
    changed = set(leaves(dict(patch)))
    held = [text for path, text in plan.held_parameters.items() if path.partition("[")[0] in changed]
    if faults := [*plan.faults, *held]:
        raise PgherdError(f"postgresql {session.namespace}/{name} was not changed: {'; '.join(faults)}")
    return plan


def _needs_confirmation(plan: ClusterPlan | None, patch: Mapping[str, Any]) -> bool:
    if plan is None:
        return True
    # Scripts have always been able to set such a parameter without --yes.
    is_dangerous = sys.stdin.isatty() and not set(leaves(dict(patch))).isdisjoint(plan.dangerous)
    return bool(plan.impacts or plan.held_back or is_dangerous)


async def _warn_of_lost_rollback(session: Session, name: str, members: int) -> None:
    for pod in (await read_members(session, name, ask_patroni=False)).pods:
        if read_previous_data(pod.metadata.annotations) and int(pod.metadata.name.rpartition("-")[2]) >= members > 0:
            output.note(f"{pod.metadata.name} keeps the previous data; --back is impossible without it", style="yellow")


async def _await_operations(session: Session, name: str) -> None:
    """Wait while an operation keeps the members running. Raises PgherdError if the hibernation is withdrawn."""
    said = ""
    with on_interrupt(f"{name} is hibernated after the operation; pgherd wake {name} withdraws that"):
        while True:
            with suppress(Unreachable, Overloaded):
                ahead = [one for one in await of_cluster(session, name) if one.is_running and one.kind.disturbs]
                if said and not (await find(session, name))["spec"].get("hibernated"):
                    raise PgherdError(f"{name} was not hibernated, because spec.hibernated was removed meanwhile")
                if not ahead:
                    return
                line = f"  waits for PostgresOperation {ahead[0].metadata.name}: {ahead[0].status.message}"
                if line != said:
                    output.note(said := line)
            await asyncio.sleep(LONG_PAUSE)


def hibernation(*, asleep: bool) -> dict[str, Any]:
    """Return the patch that hibernates or wakes a cluster."""
    return {"spec": {"hibernated": True if asleep else None}}


async def sleep(invocation: Invocation, name: str, options: ChangeOptions, *, asleep: bool) -> None:
    """Hibernate the cluster if ``asleep`` is true, otherwise wake it. Without ``wait``, return once that can begin."""
    with output.results(options.form) as results:
        async with invocation.session() as session:
            made = await _sleep(session, name, options, results, asleep=asleep)
        if options.wait:
            await await_changes(invocation, [made], options.timeout, results)


async def _sleep(
    session: Session, name: str, options: ChangeOptions, results: output.Results, *, asleep: bool
) -> ObjectChange:
    resource, patch = await find(session, name), hibernation(asleep=asleep)
    if bool(resource["spec"].get("hibernated")) == asleep:
        output.say(f"postgresql {session.namespace}/{name} is {'already' if asleep else 'not'} hibernated")
        kept = {"spec": {"hibernated": resource["spec"].get("hibernated")}}  # it may be false instead of absent
        made = record(
            results, ObjectChange(session.namespace, name, Outcome.UNCHANGED, dry_run=options.dry_run, patch=kept)
        )
        await _await_start(session, resource, patch, options)
        return made
    made = await change_one(session, name, patch, options, results)
    if options.dry_run:
        return made
    if asleep:
        async with time_limit(options.timeout):
            await _await_operations(session, name)
    output.say(f"pgherd {'wake' if asleep else 'status'} {name} {'starts it again' if asleep else 'shows progress'}")
    return made
