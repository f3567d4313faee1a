"""``pgherd upgrade``: checks, major version upgrade and rollback.

The command raises the version in the manifest and follows the operation that the operator creates. It can be
interrupted at any time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from pgherd.api.operation import GROUP, KIND, VERSION
from pgherd.cli import output
from pgherd.cli.actions.operations import OperationRequest, ask, follow, perform
from pgherd.cli.changes.plan import PlanOptions, show_scenario
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.output import Format
from pgherd.cli.polling import SHORT_PAUSE, time_limit, until
from pgherd.cli.selection import ClusterSelection, rollout_groups
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.operations import requests
from pgherd.client.recovery.previous_data import REFRESHES, rollback_outlook
from pgherd.client.results.operations import OperationResult
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.views.preview import Scenario
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.fields.copies import EMPTY_UNLOGGED
from pgherd.fields.operation_kinds import PAUSE_IMPACT
from pgherd.plan.operations.version import upgrade_name
from pgjobs.keys import LOGICAL_UPGRADE, UPGRADE_FAILED_AT

TAKEN_UP_WITHIN = 60.0
"""Seconds to wait for the operator to create the upgrade operation."""


@dataclass(frozen=True)
class Target:
    version: str
    only_check: bool = False
    yes: bool = False
    logical: bool = False
    form: Format = Format.TABLE
    timeout: float | None = None

    def arguments(self, **others: str) -> dict[str, str]:
        """Arguments of the Upgrade operation."""
        return {"to": self.version, **({"strategy": "logical"} if self.logical else {}), **others}

    def patch(self) -> dict[str, Any]:
        """The change to the manifest. It also permits another attempt after a failure or a rollback."""
        annotations = {UPGRADE_FAILED_AT: None, LOGICAL_UPGRADE: self.version if self.logical else None}
        return {"metadata": {"annotations": annotations}, "spec": {"postgresql": {"version": self.version}}}


async def upgrade(invocation: Invocation, selection: ClusterSelection, target: Target) -> None:
    """Upgrade the named cluster, or all selected ones that are older, in the order of their rollout groups.

    The first failure raises PgherdError with each problem and its fix. The timeout applies to each cluster.
    """
    async with invocation.session() as session:
        keys = await _chosen(session, selection, int(target.version))
        with output.results(target.form, as_array=not selection.names) as results:
            if not keys:
                place = "any namespace" if selection.everywhere else session.namespace
                output.say(f"no cluster in {place} is older than PostgreSQL {target.version}")
                return
            await _announce(session, keys, target)
            for key in keys:
                results.record(key, OperationResult(*key, "Upgrade"))
            for key in keys:
                if not selection.names:
                    output.say(f"{_title(session, key)}:")
                async with time_limit(target.timeout):
                    await _upgrade_one(session.in_namespace(key.namespace), key.name, target, results)


async def _announce(session: Session, keys: Sequence[Key], target: Target) -> None:
    """Print the steps, and ask for confirmation."""
    if not target.logical:
        # Patroni starts the new version in recovery, as after each restart of a pod.
        output.note(EMPTY_UNLOGGED)
    if target.only_check:
        return
    for namespace, name in keys:
        await _preview(session.in_namespace(namespace), name, target)
        (await _edit(session.in_namespace(namespace), name, target)).announce(output.warn)
    if target.logical:
        output.say(REFRESHES)
    names = ", ".join(_title(session, key) for key in keys)
    question = f"Upgrade {names} on {session.server} to PostgreSQL {target.version}?"
    confirm(f"{question} Nothing stops before every check has passed. {PAUSE_IMPACT}", yes=target.yes)


def _title(session: Session, key: Key) -> str:
    return key.name if key.namespace == session.namespace else str(key)


async def _upgrade_one(session: Session, name: str, target: Target, results: output.Results) -> None:
    await find(session, name)
    checked = await perform(session, name, "Upgrade", target.arguments(check="true"), results)
    has_it_already = not checked.status.steps
    if not target.only_check and not has_it_already:
        # The check's success must not stand for an upgrade that never starts.
        results.record(
            (session.namespace, name), OperationResult(session.namespace, name, "Upgrade", target.arguments())
        )
        await (upgrade_logically if target.logical else _upgrade_in_place)(session, name, target, results)


async def _edit(session: Session, name: str, target: Target) -> ManifestEdit:
    """Return the change of the version. In a file, it starts an upgrade in place unless an operation precedes it."""
    operation = None
    if target.logical:
        metadata = {"name": f"{name}-to-{target.version}", "namespace": session.namespace}
        spec = {"cluster": name, "action": "Upgrade", "arguments": target.arguments()}
        operation = {"apiVersion": f"{GROUP}/{VERSION}", "kind": KIND, "metadata": metadata, "spec": spec}
    return ManifestEdit(session, await find(session, name), target.patch(), operation)


async def _preview(session: Session, name: str, target: Target) -> None:
    """Print the steps and the write pause. A failed forecast does not block the upgrade."""
    try:
        operation = None
        if target.logical:
            manifest = await requests.operation_manifest(session, name, "Upgrade", target.arguments())
            operation = requests.as_operation(manifest)
        await show_scenario(session, name, PlanOptions(), Scenario(patch=target.patch(), operation=operation))
    except PgherdError as error:
        output.note(f"cannot preview the upgrade of {name}: {error}", style="yellow")


async def _chosen(session: Session, selection: ClusterSelection, version: int) -> list[Key]:
    if selection.names:
        return [Key(session.namespace, name) for name in selection.names]
    clusters = await (selection.require if selection.labels else selection.read)(session)
    return [key for group in rollout_groups(one for one in clusters if _is_below(one, version)) for key in group]


def _is_below(cluster: Mapping[str, Any], version: int) -> bool:
    """True if the cluster needs this upgrade. After a failure or a rollback, only its manifest has the version."""
    declared = int(cluster["spec"]["postgresql"]["version"])
    running = int(cluster.get("status", {}).get("runningVersion") or declared)
    return declared < version or running < version == declared


async def _upgrade_in_place(session: Session, name: str, target: Target, results: output.Results) -> None:
    previous = {operation.metadata.name for operation in await requests.of_cluster(session, name)}
    edit = await _edit(session, name, target)
    await edit.send()

    async def started() -> PostgresOperation | None:
        new = (one for one in await requests.of_cluster(session, name) if one.metadata.name not in previous)
        operation = next((one for one in new if _upgrades_to(one, target.version)), None)
        if operation is None:
            await edit.require()  # from then on, the operation reports that
        return operation

    late = f"the operator has not started the upgrade of {name}; pgherd status {name} shows why"
    async with reporting_delays(session, name):
        operation = await until(started, TAKEN_UP_WITHIN, late, SHORT_PAUSE)
    await follow(session, operation, results)


async def upgrade_logically(
    session: Session, name: str, target: Target, results: output.Results = output.UNRECORDED
) -> None:
    """Create the operation before the version is raised, so that the operator creates none for an upgrade in place."""
    edit = await _edit(session, name, target)
    manifest = await requests.operation_manifest(session, name, "Upgrade", target.arguments(), after=target.patch())
    manifest["metadata"]["name"] = upgrade_name(name, target.version, await requests.of_cluster(session, name))
    operation = await requests.request(session, name, manifest)
    # Another change would use up the generation and fail the operation. The version must not be raised then.
    await edit.send(as_seen=True)
    await follow(session, operation, results)


def _upgrades_to(operation: PostgresOperation, version: str) -> bool:
    return operation.spec.action == "Upgrade" and operation.spec.arguments.get("to") == version


async def roll_back(invocation: Invocation, name: str, request: OperationRequest) -> None:
    """Show the data loss, ask for confirmation, and roll back. What the user has read becomes a precondition."""
    async with invocation.session() as session:
        outlook = await rollback_outlook(session, name, await read_members(session, name))
    if outlook.problem:
        output.warn(outlook.problem)
    for paragraph in outlook.paragraphs:
        output.say(paragraph.text)
        for item in paragraph.items:
            output.verbatim(f"  {item}")
    consequence = "" if request.dry_run else outlook.consequence
    await ask(invocation, name, replace(request, preconditions=outlook.preconditions, consequence=consequence))
