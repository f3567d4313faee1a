"""The overview of one cluster: conditions, members, Services and recent events."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from typing import Any

from pgherd.client.objects import Object, age, at_path, conditions_of
from pgherd.client.operations.requests import of_cluster
from pgherd.client.recovery.expiry import describe_clone
from pgherd.client.session import ReadingSession
from pgherd.client.views.members import MemberRow, Members, read_members, readable, server_version
from pgherd.client.views.poolers import read_poolers
from pgherd.client.views.stopped import stop_in_effect
from pgherd.columns import UNPROCESSED
from pgherd.conditions.names import STOPPED
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.members import HEALTHY_STATES, PatroniCluster
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.reports.data_volume import DataVolume
from pgherd.facts.unknown import Unknown
from pgherd.fields.operation_stages import STAGES
from pgherd.kube.reader import Selection
from pgherd.kube.resources import CLAIMS, EVENTS, POSTGRESQLS, SERVICES, STATEFUL_SETS
from pgjobs.keys import ONLY_COPY
from pgjobs.server_versions import ServerVersion

EVENTS_SHOWN = 8
OPERATIONS_SHOWN = 4


@dataclass(frozen=True)
class Overview:
    """``facts`` is all of it as plain data: cluster, conditions, members, operations, poolers, services, events."""

    resource: Mapping[str, Any] = field(repr=False)
    members: Members
    facts: Mapping[str, Any]
    unprocessed: str = ""
    """Set if the conditions describe an earlier manifest."""
    creation: tuple[Stage, ...] = ()
    version: ServerVersion | None = None
    """The leader's version, if it can be reached."""


async def overview(session: ReadingSession, name: str) -> Overview:
    """Read the overview. Raises PgherdError if the cluster does not exist."""
    resource = await find(session, name)
    members = await read_members(session, name)
    beside = {
        "operations": [
            {
                "age": age(operation.metadata.creation_timestamp or ""),
                "name": operation.metadata.name,
                "action": f"{operation.spec.action}{', check' if 'check' in operation.spec.arguments else ''}",
                "phase": operation.status.phase or "not seen by an operator yet",
                "stage": _stage_of(operation),
                "message": operation.status.message,
            }
            for operation in (await of_cluster(session, name))[:OPERATIONS_SHOWN]
        ],
        "tuning": at_path(resource, ".status.tuning") or [],
        "tenants": at_path(resource, ".status.tenants") or [],
        "poolers": [asdict(row) for row in await read_poolers(session, name)],
        "services": await _services(session, members),
        "events": await _events(session, name),
    }
    version = await server_version(members)
    facts = {**_facts(resource, members, str(version.major) if version else ""), **beside}
    return Overview(resource, members, facts, unprocessed(resource), creation_stages(resource, members.rows), version)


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


def _facts(resource: Mapping[str, Any], members: Members, runs: str) -> dict[str, Any]:
    """The overview as plain data. ``runs`` is the running major version, if known."""
    desired = at_path(resource, ".spec.postgresql.version") or ""
    conditions = conditions_of(resource)
    status = resource.get("status")
    summary = (status.get("PostgresClusterStatus") if isinstance(status, Mapping) else status) or "not handled yet"
    scheduled = members.view.scheduled_switchover if isinstance(members.view, PatroniCluster) else None
    patroni = sorted({row.patroni for row in members.rows if row.patroni})
    now = describe_deletion(resource) or _creation(resource, members) or _trouble(members) or _slowness(conditions)
    count = 0 if stop_in_effect(resource, members) else at_path(resource, ".spec.numberOfInstances")
    return {
        "cluster": {
            "status": "asleep" if conditions.get("Ready", {}).get("reason") in STOPPED else summary,
            "now": now,
            "data": members.leader.data if members.leader else "",
            "team": at_path(resource, ".spec.teamId") or "",
            "members": f"{len(members.rows)} of {count} desired",
            "PostgreSQL": desired if runs in ("", desired) else f"{runs} (the manifest says {desired})",
            "Patroni": ", ".join(patroni),
            "volume": at_path(resource, ".spec.volume.size") or "",
            "disk": fullest({row.name: row.disk for row in members.rows}),
            "WAL disk": fullest({row.name: row.wal_disk for row in members.rows}),
            "look": describe_clone(resource),
            "age": age(resource["metadata"].get("creationTimestamp", "")),
            "held back": conditions.get("Progressing", {}).get("message", "")
            if conditions.get("Progressing", {}).get("reason") == "Blocked"
            else "",
            "switchover": f"scheduled for {scheduled.at}" if scheduled else "",
        },
        "conditions": [dict(condition) for condition in conditions.values()],
        "members": [asdict(row) for row in members.rows],
        "membersFrom": str(members.view) if isinstance(members.view, Unknown) else "Patroni",
    }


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


async def _services(session: ReadingSession, members: Members) -> list[dict[str, str]]:
    if not members.labels:
        return []
    selection = Selection.with_labels(session.namespace, members.labels)
    services = []
    for service in await session.kube.list(SERVICES.whole(), selection):
        spec = service["spec"]
        outside = [
            ingress.get("ip") or ingress.get("hostname")
            for ingress in at_path(service, ".status.loadBalancer.ingress") or ()
        ]
        address = ", ".join([str(spec.get("clusterIP", "")), *(str(address) for address in outside)])
        ports = ", ".join(str(port["port"]) for port in spec.get("ports") or ())
        kind = str(spec.get("type", "ClusterIP"))
        services.append({"name": service["metadata"]["name"], "type": kind, "address": address, "ports": ports})
    return services


async def _events(session: ReadingSession, name: str) -> list[dict[str, str]]:
    selection = Selection(session.namespace, fields=f"involvedObject.name={name}")
    try:
        objects = await session.kube.list(EVENTS.whole(), selection)
    except Forbidden as refusal:
        session.unread.add("events", refusal)
        return []
    events = [
        {
            "time": str(event.get("lastTimestamp") or event["metadata"].get("creationTimestamp") or ""),
            "type": str(event.get("type", "")),
            "reason": str(event.get("reason", "")),
            "message": str(event.get("message", "")),
        }
        for event in objects
        if at_path(event, ".involvedObject.kind") == POSTGRESQLS.kind
    ]
    events.sort(key=lambda event: event["time"])
    return [{"age": age(event["time"]), **event} for event in events[-EVENTS_SHOWN:]]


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
