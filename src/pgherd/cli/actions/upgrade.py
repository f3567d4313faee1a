"""``pgherd upgrade``: checks, major version upgrade and rollback.

The command raises the version in the manifest and follows the operation that the operator creates. It can be
interrupted at any time.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

from pgherd.api.operation import GROUP, KIND, VERSION
from pgherd.cli import output
from pgherd.cli.actions.operations import OperationRequest, ask, follow, perform
from pgherd.cli.changes.plan import PlanOptions, show_scenario
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.operator_delay import reporting_delays
from pgherd.cli.polling import until
from pgherd.cli.psql import primary
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.operations import requests
from pgherd.client.queries import rows
from pgherd.client.session import Session
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.preview import Scenario
from pgherd.errors import PgherdError
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.reports.upgrades import PreviousData, read_previous_data
from pgherd.fields.copies import EMPTY_UNLOGGED
from pgherd.fields.operation_kinds import PAUSE_IMPACT
from pgherd.kube.jobs import submit
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS, POSTGRESQLS
from pgherd.plan.operations.version import upgrade_name
from pgjobs import PREVIEW_ROLLBACK, Request
from pgjobs.cutover import RollbackPreview, changes_id
from pgjobs.keys import LOGICAL_UPGRADE, UPGRADE_FAILED_AT

TAKEN_UP_WITHIN = 60.0
"""Seconds to wait for the operator to create the upgrade operation."""
PAUSE = 0.5
LOSSLESS = {"lossless": "true"}
PREVIEWED_WITHIN = 600.0
"""Seconds in which the primary compares the schemas."""
REFRESHES = "The switch repeats the refreshes of materialized views, which then show the current rows."
DATABASES = "SELECT to_json(datname) FROM pg_database WHERE datallowconn AND datname <> 'template1' ORDER BY datname"
WRITTEN = """
SELECT current_database() || '.' || schemaname || '.' || relname || ': ' || n_tup_ins || ' rows inserted, '
       || n_tup_upd || ' updated, ' || n_tup_del || ' deleted'
FROM pg_stat_user_tables WHERE n_tup_ins + n_tup_upd + n_tup_del > 0 ORDER BY n_tup_ins + n_tup_upd + n_tup_del DESC
LIMIT 20
"""
"""Each server counts only its own writes, and a crash resets the counters."""
NOT_RETURNING = """
SELECT 'the subscription ' || subname || ' of database ' || current_database() || ' continues, but its publisher does '
       || 'not repeat the changes since the switch. To get them, empty its tables and create it again'
FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() AND subname !~ '^pgherd_'
UNION ALL
SELECT 'the logical replication slot ' || slot_name || ' is lost, or returns to its position at the switch. '
       || 'Resynchronize its consumer'
FROM pg_replication_slots WHERE database = current_database() AND NOT temporary AND slot_name !~ '^pgherd_'
UNION ALL
SELECT 'the unlogged tables of database ' || current_database() || ' are empty'
FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r' HAVING count(*) > 0
"""
"""What a rollback with a loss does not return as it was at the switch."""
COUNTED_SINCE = "SELECT to_char(stats_reset AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS') FROM pg_stat_bgwriter"


@dataclass(frozen=True)
class Target:
    version: str
    only_check: bool = False
    yes: bool = False
    logical: bool = False

    def arguments(self, **others: str) -> dict[str, str]:
        """Arguments of the Upgrade operation."""
        return {"to": self.version, **({"strategy": "logical"} if self.logical else {}), **others}

    def patch(self) -> dict[str, Any]:
        """The change to the manifest. It also permits another attempt after a failure or a rollback."""
        annotations = {UPGRADE_FAILED_AT: None, LOGICAL_UPGRADE: self.version if self.logical else None}
        return {"metadata": {"annotations": annotations}, "spec": {"postgresql": {"version": self.version}}}


async def upgrade(invocation: Invocation, name: str, target: Target) -> None:
    """Upgrade one cluster or, without a name, all older clusters of the namespace in sequence.

    Stops at the first failure and raises PgherdError with each problem and its fix.
    """
    async with invocation.session() as session:
        names = [name] if name else await _below(session, target.version)
        if not names:
            output.say(f"no cluster in {session.namespace} is older than PostgreSQL {target.version}")
            return
        if not target.logical:
            # Patroni starts the new version in recovery, as after each restart of a pod.
            output.note(EMPTY_UNLOGGED)
        if not target.only_check:
            for each in names:
                await _preview(session, each, target)
                (await _edit(session, each, target)).announce(output.warn)
            if target.logical:
                output.say(REFRESHES)
            question = f"Upgrade {', '.join(names)} on {session.server} to PostgreSQL {target.version}?"
            confirm(f"{question} Nothing stops before every check has passed. {PAUSE_IMPACT}", yes=target.yes)
        for each in names:
            await find(session, each)
            if name == "":
                output.say(f"{each}:")
            checked = await perform(session, each, "Upgrade", target.arguments(check="true"))
            has_it_already = not checked.status.steps
            if not target.only_check and not has_it_already:
                await (upgrade_logically if target.logical else _upgrade_in_place)(session, each, target)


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


async def _below(session: Session, version: str) -> list[str]:
    clusters = await session.kube.list(POSTGRESQLS, Selection(session.namespace))
    names = sorted(cluster.metadata.name for cluster in clusters)
    return [name for name in names if _is_below(await find(session, name), int(version))]


def _is_below(cluster: Mapping[str, Any], version: int) -> bool:
    """True if the cluster needs this upgrade. After a failure or a rollback, only its manifest has the version."""
    declared = int(cluster["spec"]["postgresql"]["version"])
    running = int(cluster.get("status", {}).get("runningVersion") or declared)
    return declared < version or running < version == declared


async def _upgrade_in_place(session: Session, name: str, target: Target) -> None:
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
        operation = await until(started, TAKEN_UP_WITHIN, late)
    await follow(session, operation)


async def upgrade_logically(session: Session, name: str, target: Target) -> None:
    """Create the operation before the version is raised, so that the operator creates none for an upgrade in place."""
    edit = await _edit(session, name, target)
    manifest = await requests.operation_manifest(session, name, "Upgrade", target.arguments(), after=target.patch())
    manifest["metadata"]["name"] = upgrade_name(name, target.version, await requests.of_cluster(session, name))
    operation = await requests.request(session, name, manifest)
    # Another change would use up the generation and fail the operation. The version must not be raised then.
    await edit.send(as_seen=True)
    await follow(session, operation)


def _upgrades_to(operation: PostgresOperation, version: str) -> bool:
    return operation.spec.action == "Upgrade" and operation.spec.arguments.get("to") == version


def _previous_data(members: Members) -> PreviousData | None:
    """The previous data kept by the leader or, without a leader, by any member."""
    leader = members.leader.name if members.leader else ""
    annotations = (pod.metadata.annotations for pod in members.pods if leader in ("", pod.metadata.name))
    return next(filter(None, map(read_previous_data, annotations)), None)


async def roll_back(invocation: Invocation, name: str, *, yes: bool, dry_run: bool = False) -> None:
    """Show the data loss, ask for confirmation, and roll back. What the user has read becomes a precondition."""
    consequence = ""
    async with invocation.session() as session:
        members = await read_members(session, name)
        previous = _previous_data(members)
        promised = {"identifier": previous.identifier} if previous is not None and not previous.spare else {}
        if previous is not None and previous.version:
            output.say(f"The previous data of {name} has PostgreSQL {previous.version}.")
        if not any(read_previous_data(pod.metadata.annotations) for pod in members.pods):
            output.say(f"No running member of {name} reports previous data.")
            output.say("If one that is away has it, the rollback loses all writes since the switch.")
        elif members.leader is None or not members.leader.healthy:
            _tell_unknown_loss(name, previous)
        elif previous is None or not previous.follow:
            await _tell_loss(session, await primary(session, name, members), members.superuser, previous)
        else:
            undone = await _tell_differences(session, members.leader.name)
            promised |= LOSSLESS | ({"undo": undone} if undone else {})
            consequence = "" if dry_run else "No rows are lost; writes pause for a few seconds."
            if undone and not dry_run:
                consequence = f"The changes of the schema are undone. {consequence}"
    request = OperationRequest("Revert", yes=yes, dry_run=dry_run, preconditions=promised, consequence=consequence)
    await ask(invocation, name, request)


async def _tell_differences(session: Session, leader: str) -> str:
    """Print what a rollback does not keep apart from rows. Return the argument that accepts it; empty if none does."""
    request, pod = Request(kind=PREVIEW_ROLLBACK), PODS.at(session.namespace, leader)
    try:
        answer = await submit(session.kube, pod, request, timeout=PREVIEWED_WITHIN, reads=True)
    except PgherdError as error:
        output.note(f"cannot compare the schemas: {error}", style="yellow")
        output.say(f"The rollback fails if the schema has changed. {REFRESHES}")
        return ""
    preview = msgspec.convert(answer, RollbackPreview)
    undone = changes_id(preview.changes) if preview.changes else ""
    for heading, lines in (
        (f"The rollback undoes these changes of the schema (id {undone}):", preview.changes),
        ("It cannot keep these changes of roles and databases:", preview.refused),
        ("It refreshes these materialized views, which then show the current rows:", preview.refreshed),
    ):
        if lines:
            output.say(heading)
        for line in lines:
            output.verbatim(f"  {line}")
    if undone:
        output.say("A migration tool keeps its rows, so it still lists undone migrations as applied.")
    return undone


def _tell_unknown_loss(name: str, previous: PreviousData | None) -> None:
    """Warn about data loss when no primary can report its writes."""
    if previous is not None and previous.state and not previous.follow:
        output.say(f"The previous version has every row up to this event: {previous.state}.")
    output.say(f"{name} has no running primary, so later writes cannot be listed. The rollback loses all of them.")


async def _tell_loss(session: Session, leader: str, superuser: str, previous: PreviousData | None) -> None:
    """Print the writes that a rollback loses, according to the primary's statistics."""
    written, others = [], []
    for database in await rows(session, leader, superuser, DATABASES):
        written += await rows(session, leader, superuser, WRITTEN, json.loads(database))
        others += await rows(session, leader, superuser, NOT_RETURNING, json.loads(database))
    (since,) = await rows(session, leader, superuser, COUNTED_SINCE)
    lost = "all writes since the switch"
    if previous is not None and previous.state:
        output.say(f"The previous version has every row up to this event: {previous.state}.")
        lost = "all writes after that event"
    if others:
        output.say("After the rollback:")
    for line in others:
        output.say(f"  {line}")
    output.say(f"The rollback loses {lost}. {leader} counted these, in each database's top 20:")
    for line in written or ["none"]:
        output.say(f"  {line}")
    output.say(f"Counting began at {since} UTC, so the counts can include earlier writes, which stay.")
    output.say("Later writes that were not counted, such as those on another primary, are lost too.")
    output.say("So are TRUNCATE, refreshes of views, and all changes of definitions, which are not counted.")
