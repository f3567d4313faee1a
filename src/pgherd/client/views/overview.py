"""The overview of one cluster: conditions, members, Services and recent events."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from pgherd.client.objects import Object, age, at_path, conditions_of
from pgherd.client.operations.requests import of_cluster
from pgherd.client.recovery.expiry import temporary_clone
from pgherd.client.results.status import ClusterStatus, EventRow, OperationRow, ServiceRow, Version
from pgherd.client.session import ReadingSession
from pgherd.client.views.members import MemberRow, Members, read_members, readable, server_version
from pgherd.client.views.poolers import read_poolers
from pgherd.client.views.stopped import stop_in_effect
from pgherd.client.views.templates import templates_of
from pgherd.columns import UNPROCESSED
from pgherd.conditions.names import STOPPED
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.members import HEALTHY_STATES, PatroniCluster
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.reports.data_volume import DataVolume
from pgherd.facts.unknown import Unknown
from pgherd.fields.audit import Audit, audit_in
from pgherd.fields.operation_stages import STAGES
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CLAIMS, EVENTS, POSTGRESQLS, SERVICES, STATEFUL_SETS
from pgjobs.keys import ONLY_COPY
from pgjobs.older_servers import parse_version
from pgjobs.server_versions import ServerVersion
from pgjobs.values import parse_time

EVENTS_SHOWN = 8
OPERATIONS_SHOWN = 4
"""Finished operations. Each unfinished one is shown."""


@dataclass(frozen=True)
class Overview:
    """The ``status`` of a cluster, and what it was read from."""

    resource: Mapping[str, Any] = field(repr=False)
    members: Members
    status: ClusterStatus
    creation: tuple[Stage, ...] = ()
    version: ServerVersion | None = None
    """The leader's version, if it can be reached."""


async def overview(session: ReadingSession, name: str) -> Overview:
    """Read the overview. Raises PgherdError if the cluster does not exist."""
    resource = await find(session, name)
    members = await read_members(session, name)
    version = await server_version(members)
    status = replace(
        _status(resource, members, version),
        operations=_operations(await of_cluster(session, name)),
        poolers=await read_poolers(session, name),
        services=await _services(session, members),
        events=await _events(session, name),
        not_seen=tuple(session.unread.sentences),
    )
    return Overview(resource, members, status, creation_stages(resource, members.rows), version)


def unprocessed(resource: Mapping[str, Any]) -> str:
    """Return a sentence if the status is older than the manifest, otherwise an empty string."""
    status, latest = resource.get("status") or {}, resource["metadata"].get("generation")
    if not status or status == UNPROCESSED:
        return "no operator has processed the manifest yet"
    seen = status.get("observedGeneration", latest) if isinstance(status, Mapping) else latest
    return (
        ""
        if seen == latest
        else f"the operator has processed generation {seen} of the manifest, but not yet generation {latest}"
    )


def describe_deletion(resource: Mapping[str, Any]) -> str:
    """Say what a deleted cluster waits for; empty if it is not deleted. Its status does not show the deletion."""
    metadata = resource["metadata"]
    if not (deleted := metadata.get("deletionTimestamp")):
        return ""
    return f"deleted {age(deleted)} ago, but kept by its finalizers: {', '.join(metadata.get('finalizers') or ())}"


async def find(session: ReadingSession, name: str, *, for_backups: bool = False) -> dict[str, Any]:
    """Get the cluster's resource. If it does not exist, raises PgherdError that lists the existing names.

    ``for_backups`` adds how to find the backups of a deleted cluster.
    """
    if not name:
        raise PgherdError("the name of the cluster is empty. To list all clusters: pgherd get -A")
    try:
        return await session.kube.get(POSTGRESQLS.whole().at(session.namespace, name))
    except NotFound:
        names = [
            cluster.metadata.name for cluster in await session.kube.list(POSTGRESQLS, Selection(session.namespace))
        ]
        there = f"there {'are' if len(names) > 1 else 'is'} {', '.join(sorted(names)) or 'none'}"
        deleted = f"If it was deleted: pgherd backups {name} -n {session.namespace} --deleted. " if for_backups else ""
        raise PgherdError(
            f"postgresql {session.namespace}/{name} does not exist on {session.server}; {there} in this namespace. "
            f"{await _leftovers(session, name)}{deleted}To list all clusters: pgherd get -A"
        ) from None


async def _leftovers(session: ReadingSession, name: str) -> str:
    """Return a sentence if the members have outlived their resource, as those of a protected cluster do."""
    with suppress(PgherdError):
        found = await session.kube.find(STATEFUL_SETS.at(session.namespace, name))
        if found is not None and found.metadata.ownership and not found.metadata.deleting:
            return "Its StatefulSet still exists; to manage it, apply its manifest again. "
        if await session.kube.list(CLAIMS, Selection.with_labels(session.namespace, {ONLY_COPY: name})):
            destroy = f"pgherd delete -n {session.namespace} {name}"
            return f"Its volumes were kept; apply its manifest again to use them. To destroy them: {destroy}. "
    return ""


def _status(resource: Object, members: Members, running: ServerVersion | None) -> ClusterStatus:
    """Return the parts that need no further request."""
    metadata, status, conditions = resource["metadata"], resource.get("status"), conditions_of(resource)
    audit, progressing = audit_in(status), conditions.get("Progressing", {})
    scheduled = members.view.scheduled_switchover if isinstance(members.view, PatroniCluster) else None
    return ClusterStatus(
        namespace=metadata["namespace"],
        name=metadata["name"],
        state=(status.get("PostgresClusterStatus") if isinstance(status, Mapping) else status) or None,
        is_stopped=conditions.get("Ready", {}).get("reason") in STOPPED,
        generation=metadata.get("generation"),
        observed_generation=at_path(resource, ".status.observedGeneration"),
        unprocessed=unprocessed(resource),
        notice=describe_deletion(resource)
        or _creation(resource, members)
        or _trouble(members)
        or _slowness(conditions),
        held_back=progressing.get("message", "") if progressing.get("reason") == "Blocked" else "",
        team=at_path(resource, ".spec.teamId") or "",
        created_at=parse_time(metadata.get("creationTimestamp")),
        deleted_at=parse_time(metadata.get("deletionTimestamp")),
        switchover_at=parse_time(scheduled.at) if scheduled else None,
        version=_version(resource, running, audit),
        audit=audit,
        volume_size=at_path(resource, ".spec.volume.size") or "",
        temporary_clone=temporary_clone(resource),
        desired_members=0 if stop_in_effect(resource, members) else at_path(resource, ".spec.numberOfInstances"),
        members=members.rows,
        members_unasked=str(members.view) if isinstance(members.view, Unknown) else None,
        conditions=tuple(conditions.values()),
        tuning=tuple(at_path(resource, ".status.tuning") or ()),
        templates=templates_of(resource),
        tenants=tuple(at_path(resource, ".status.tenants") or ()),
    )


def _version(resource: Object, running: ServerVersion | None, audit: Audit) -> Version:
    """Outside Kubernetes, the leader is often unreachable. The status then has the version, if all members agree."""
    declared = str(at_path(resource, ".spec.postgresql.version"))
    if running is None and len(audit.versions) == 1:
        running = parse_version(audit.versions[0])
    return Version(
        int(declared) if declared.isdecimal() else None, *((running.major, running.minor) if running else ())
    )


def _operations(operations: Sequence[PostgresOperation]) -> tuple[OperationRow, ...]:
    older = {one.metadata.name for one in [one for one in operations if one.is_finished][OPERATIONS_SHOWN:]}
    return tuple(
        OperationRow(
            name=one.metadata.name,
            action=one.spec.action,
            is_check="check" in one.spec.arguments,
            phase=one.status.phase or None,
            stage=_stage_of(one) or None,
            message=one.status.message,
            created_at=parse_time(one.metadata.creation_timestamp),
        )
        for one in operations
        if one.metadata.name not in older
    )


def fullest(disks: Mapping[str, DataVolume | None]) -> str:
    """Describe the fullest of the members' disks; empty if none is reported.

    The size is that of the file system. It exceeds the manifest's if the volume is a directory on a shared disk.
    """
    reported = {member: disk for member, disk in disks.items() if disk is not None}
    if not reported:
        return ""
    member, disk = max(reported.items(), key=lambda entry: entry[1].used)
    return f"{disk.used} % of {readable(disk.size * 2**20)} used on {member}"


def _creation(resource: Mapping[str, Any], members: Members) -> str:
    stages = creation_stages(resource, members.rows)
    for number, stage in enumerate(stages, 1):
        if not stage.is_done:
            return f"being created, stage {number} of {len(stages)}: {stage.task}"
    return ""


def _trouble(members: Members) -> str:
    """Report an unhealthy primary at once. The operator updates the conditions a few seconds later."""
    leader = members.leader
    if leader is None or leader.state in HEALTHY_STATES:
        return ""
    return f"not accepting writes: the primary {leader.name} is {leader.trouble or leader.state or 'unresponsive'}"


def _slowness(conditions: Mapping[str, Mapping[str, Any]]) -> str:
    responsive = conditions.get("Responsive", {})
    return str(responsive.get("message", "")) if responsive.get("status") == "False" else ""


async def _services(session: ReadingSession, members: Members) -> tuple[ServiceRow, ...]:
    if not members.labels:
        return ()
    selection = Selection.with_labels(session.namespace, members.labels)
    return tuple(map(_service, await session.kube.list(SERVICES.whole(), selection)))


def _service(service: Object) -> ServiceRow:
    spec, ingresses = service["spec"], at_path(service, ".status.loadBalancer.ingress") or ()
    found = [spec.get("clusterIP"), *(ingress.get("ip") or ingress.get("hostname") for ingress in ingresses)]
    addresses = tuple(address for address in found if address and address != "None")
    ports = tuple(port["port"] for port in spec.get("ports") or ())
    return ServiceRow(service["metadata"]["name"], spec.get("type", "ClusterIP"), addresses, ports)


async def _events(session: ReadingSession, name: str) -> tuple[EventRow, ...]:
    selection = Selection(session.namespace, fields=f"involvedObject.name={name}")
    try:
        objects = await session.kube.list(EVENTS.whole(), selection)
    except Forbidden as refusal:
        session.unread.add("events", refusal)
        return ()
    events = sorted((one for one in objects if at_path(one, ".involvedObject.kind") == POSTGRESQLS.kind), key=_time_of)
    return tuple(
        EventRow(parse_time(_time_of(one)), one.get("type", ""), one.get("reason", ""), one.get("message", ""))
        for one in events[-EVENTS_SHOWN:]
    )


def _time_of(event: Object) -> str:
    return str(event.get("lastTimestamp") or event["metadata"].get("creationTimestamp") or "")


def _stage_of(operation: PostgresOperation) -> str:
    """Return the stage of a running operation that has several; otherwise empty."""
    has_several = len(STAGES.get(operation.spec.action, ())) > 1
    return str(operation.stage) if has_several and operation.is_running else ""


@dataclass(frozen=True)
class Stage:
    """One part of a creation. ``note`` is its progress, if that is known."""

    task: str
    is_done: bool
    note: str = ""


def creation_stages(resource: Object, members: Sequence[MemberRow]) -> tuple[Stage, ...]:
    """Return the stages in order. There are none once the cluster is created, or while it reports a problem.

    Having no primary yet is no failure.
    """
    conditions = conditions_of(resource)
    true = {kind for kind, condition in conditions.items() if condition.get("status") == "True"}
    is_creating = conditions.get("Progressing", {}).get("reason") == "Creating"
    has_problem = true & {"Stalled", "Degraded"} or any(member.trouble and not member.copying for member in members)
    if not is_creating or has_problem:
        return ()
    source = at_path(resource, ".spec.clone.cluster")
    has_leader = any(member.leads and member.healthy for member in members)
    copying = "; ".join(member.copying for member in members if member.copying)
    stages = [
        Stage("create the first pod", bool(members)),
        Stage(f"copy the data of {source}" if source else "start PostgreSQL", has_leader, copying),
    ]
    if not at_path(resource, ".spec.standby"):
        stages.append(Stage("set up roles and databases", "Ready" in true))
    if (replicas := (at_path(resource, ".spec.numberOfInstances") or 0) - 1) > 0:
        running = sum(member.healthy and not member.leads for member in members)
        stages.append(Stage("start the replicas", running >= replicas, copying or f"{running} of {replicas}"))
    return tuple(stages)
