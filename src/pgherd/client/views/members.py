"""Reads the members of a cluster, whichever operator created it.

Pods are found through the StatefulSet's selector, so the operator's configuration is not needed. Patroni writes each
member's role, state, timeline and WAL positions to the pod annotation ``status``, which is a few seconds old (spec
instance 2.1). If the pods are reachable, Patroni is queried directly.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from pgarchive.system import progress
from pgdiagnosis.units import duration
from pgherd.client.objects import Object
from pgherd.client.session import ReadingSession
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.instances import PATRONI_STATUS, Instance
from pgherd.facts.members import HEALTHY_STATES, Member, MemberRole, PatroniCluster
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.view import View
from pgherd.facts.patroni_state import StateKey
from pgherd.facts.reports.data_volume import DataVolume, data_volume
from pgherd.facts.reports.replication_reports import (
    data_age,
    replication_fault,
    replication_report,
    shown_lag,
    timestamp,
)
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.volume_kinds import WAL
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS, SERVICES, STATEFUL_SETS
from pgherd.observe.instances import instances
from pgherd.observe.patroni_state import RESOURCES, object_name, read_patroni_state
from pgherd.patroni.answers import view_of_pods
from pgherd.patroni.reader import read_cluster, read_member
from pgherd.plan.explain.replication_faults import symptom
from pgjobs.server_versions import ServerVersion

REACHABLE_WITHIN = 1.5
"""Timeout for reaching pods, in seconds. They are often unreachable from outside Kubernetes."""

LEADERS = ("leader", "standby_leader")
CONTAINER = "postgres"
"""Name of the database container."""


@dataclass(frozen=True)
class MemberRow:
    """One member. ``lag`` is in bytes behind the leader, and ``patroni`` is a version. None means unknown."""

    name: str
    role: str = ""
    state: str = ""
    timeline: int | None = None
    lag: int | None = None
    position: int | None = None
    """Its last reported WAL position, a few seconds old."""
    ready: bool = False
    address: str = ""
    node: str = ""
    image: str = ""
    patroni: str = ""
    pending_restart: bool = False
    trouble: str = ""
    copying: str = ""
    """Source and progress of a running data copy."""
    data: str = ""
    """The age of a standby leader's data, in words."""
    data_age: float | None = None
    """The seconds of commits that a standby leader may lack."""
    disk: DataVolume | None = None
    wal_disk: DataVolume | None = None
    fails_to_start: bool = False
    """True if Patroni tries to start PostgreSQL, and its last attempt has failed."""

    @property
    def leads(self) -> bool:
        return self.role in LEADERS

    @property
    def healthy(self) -> bool:
        """True if PostgreSQL is running and the pod is ready."""
        return self.state in HEALTHY_STATES and self.ready


@dataclass(frozen=True)
class Members:
    """``view`` is Patroni's own answer, or why there is none."""

    rows: tuple[MemberRow, ...]
    labels: Mapping[str, str]
    view: PatroniCluster | Unknown
    superuser: str = "postgres"
    pods: tuple[Pod, ...] = field(default=(), repr=False)

    @property
    def leader(self) -> MemberRow | None:
        return next((row for row in self.rows if row.leads), None)

    def find(self, member: str) -> MemberRow:
        """Find a member by name or number. Raises PgherdError that lists the existing members."""
        for row in self.rows:
            if member in (row.name, row.name.rpartition("-")[2]):
                return row
        raise PgherdError(f"no member {member!r}; there are {', '.join(row.name for row in self.rows) or 'none'}")


NO_MEMBERS = Members((), {}, Unknown("the cluster has no StatefulSet"))


async def read_members(session: ReadingSession, name: str, *, ask_patroni: bool = True) -> Members:
    """Read the members of a cluster. Empty if it has neither a StatefulSet nor pods.

    Without ``ask_patroni``, only the pod annotations are read, which avoids waiting for unreachable pods.
    """
    if not (found := await _labels_and_template(session, name)):
        return NO_MEMBERS
    labels, template = found
    pods = await pods_of(session, name, labels)
    on_pods = view_of_pods({pod.metadata.name: pod.metadata.annotations.get(PATRONI_STATUS, "") for pod in pods})
    view = await _ask(name, pods, on_pods) if ask_patroni else Unknown("Patroni was not asked")
    rows = tuple(_row(instance, on_pods.member(instance.name)) for instance in instances(pods, view, ""))
    return Members(_with_one_leader(rows, view), labels, view, _superuser(template), tuple(pods))


async def _labels_and_template(session: ReadingSession, name: str) -> tuple[Mapping[str, str], Object] | None:
    """Return the labels that select the cluster's objects, and the template of its pods.

    The operator replaces a StatefulSet to change its volumes, while the pods keep running. In that moment, the Service
    has the label with the cluster's name, and a pod stands for the template.
    """
    with contextlib.suppress(NotFound):
        spec = (await session.kube.get(STATEFUL_SETS.whole().at(session.namespace, name)))["spec"]
        return spec["selector"].get("matchLabels") or {}, spec["template"]
    try:
        service = await session.kube.get(SERVICES.at(session.namespace, name))
        labels = {key: value for key, value in service.metadata.labels.items() if value == name}
        if labels and (pods := await pods_of(session, name, labels)):
            return labels, await session.kube.get(PODS.whole().at(session.namespace, pods[0].metadata.name))
    except NotFound:
        pass
    except Forbidden as refusal:
        session.unread.add("pods that have no StatefulSet", refusal)
    return None


async def pods_of(session: ReadingSession, name: str, labels: Mapping[str, str]) -> list[Pod]:
    """The database pods of a cluster, even after its StatefulSet is deleted."""
    pods = await session.kube.list(PODS, Selection.with_labels(session.namespace, labels))
    return [pod for pod in pods if _belongs(pod, name)]


async def server_version(members: Members) -> ServerVersion | None:
    """The primary's version, which may differ from the manifest's. None if the primary is unreachable."""
    if members.leader is None or not members.leader.address or isinstance(members.view, Unknown):
        return None
    try:
        async with asyncio.timeout(REACHABLE_WITHIN):
            version = (await read_member(members.leader.address)).server_version
    except (PgherdError, TimeoutError):
        return None
    return ServerVersion.from_number(version) if isinstance(version, int) else None


def _belongs(pod: Pod, name: str) -> bool:
    stem, _, number = pod.metadata.name.rpartition("-")
    return stem == name and number.isdigit()


def _superuser(template: Object) -> str:
    containers = template["spec"]["containers"]
    values = (
        variable.get("value")
        for c in containers
        for variable in c.get("env") or ()
        if variable["name"] == "PGUSER_SUPERUSER"
    )
    return next((str(value) for value in values if value), "postgres")


async def _ask(name: str, pods: Sequence[Pod], on_pods: PatroniCluster) -> PatroniCluster | Unknown:
    """Query the pods that claim to lead, concurrently, because a dead one may still claim it.

    Other members are not asked, for the reason in :mod:`pgherd.observe.members`. Answers about other clusters are
    ignored.
    """
    running = [pod for pod in pods if pod.status.pod_ip and pod.status.phase == "Running"]
    if not running:
        return Unknown("no pod runs")
    leaders = {member.name for member in on_pods.members if member.role in LEADERS}
    requests = [
        asyncio.ensure_future(read_cluster(pod.status.pod_ip)) for pod in running if pod.metadata.name in leaders
    ]
    try:
        async with asyncio.timeout(REACHABLE_WITHIN):
            for answer in asyncio.as_completed(requests):
                try:
                    view = await answer
                except PgherdError:
                    continue
                if view.leader is not None and {member.name for member in view.members} & {
                    p.metadata.name for p in pods
                }:
                    return view
    except TimeoutError:
        pass
    finally:
        for request in requests:
            request.cancel()
        await asyncio.gather(*requests, return_exceptions=True)
    return Unknown(f"no reachable member of {name} reports a leader; showing the state from pod annotations")


def _row(instance: Instance, on_pod: Member | None) -> MemberRow:
    """Build a member's row. ``on_pod``, from the annotation, is used if Patroni does not list the member."""
    member = instance.member or (on_pod if instance.running else None)
    row = MemberRow(
        name=instance.name,
        position=on_pod.position if on_pod is not None and isinstance(on_pod.position, int) else None,
        ready=instance.ready,
        address=instance.address,
        node=instance.node,
        image=instance.images.get(CONTAINER, ""),
        patroni=on_pod.version if on_pod else "",
        trouble="terminating"
        if instance.terminating
        else replace(instance, member=member).start_failure or instance.trouble,
    )
    if member is None:
        return row
    fault = replication_fault(member)
    return replace(
        row,
        role="" if member.role is MemberRole.OTHER else str(member.role),
        state="waiting" if member.waits_to_recover else "copying data" if member.copying else member.state,
        copying=member.copying,
        timeline=_number(member.timeline),
        lag=shown_lag(member),
        trouble=row.trouble or (symptom(fault) if fault else ""),
        data=describe_data(member, time.time()) if member.role is MemberRole.STANDBY_LEADER else "",
        data_age=data_age(member, time.time()) if member.role is MemberRole.STANDBY_LEADER else None,
        pending_restart=member.pending_restart,
        disk=data_volume(member),
        wal_disk=data_volume(member, WAL),
        # A stopped member may only wait for its leader, and still show the reason of a single crash.
        fails_to_start=bool(member.start_failure) and member.state in ("starting", "start failed"),
    )


def _with_one_leader(rows: Sequence[MemberRow], view: PatroniCluster | Unknown) -> tuple[MemberRow, ...]:
    """A lost primary cannot withdraw its annotation. Patroni's own answer decides, or else the newer timeline."""
    known = view.leader.name if isinstance(view, PatroniCluster) and view.leader else ""
    claims = [row for row in rows if row.leads]
    leader = max(claims, key=lambda row: (row.name == known, row.timeline or 0, row.ready), default=None)
    return tuple(
        replace(row, role="", state="", lag=None, trouble=row.trouble or "no report since it led")
        if row.leads and row is not leader
        else row
        for row in rows
    )


def _number(value: int | Unknown) -> int | None:
    return value if isinstance(value, int) else None


def readable(size: int | None) -> str:
    """Format a number of bytes with a binary unit."""
    return "-" if size is None else progress.readable(size)


async def dynamic_configuration(session: ReadingSession, cluster: str) -> Mapping[str, Any] | Unknown:
    """Read the dynamic configuration that Patroni has stored."""
    name = object_name(cluster, StateKey.CONFIG)
    children: dict[str, dict[str, View]] = {}
    unread: dict[str, str] = {}
    for resource in RESOURCES:
        try:
            children[resource.kind] = {name: await session.kube.get(resource.at(session.namespace, name))}
        except NotFound:
            continue
        except Forbidden as error:
            unread[resource.kind] = str(error)
    state = read_patroni_state(cluster, children, unread)
    return state if isinstance(state, Unknown) else state.configuration


def describe_data(leader: Member | None, now: float) -> str:
    """Return the end of a sentence that begins with "the data is". ``now`` is in Unix seconds."""
    report = replication_report(leader)
    if leader is None or not leader.is_healthy:
        return "of unknown age: no standby leader runs"
    if report is None or data_age(leader, now) is None:
        stream = "streams" if leader.state == "streaming" else "does not stream"
        return f"of unknown age: {leader.name} {stream}, and has not measured its lag"
    if not report.complete_until:
        state = "received in full, and replayed as spec.standby asks" if report.replays_late else "current"
        return f"{state}: {leader.name} keeps up with its source"
    age = f"{duration(max(1.0, now - report.complete_until))} old, from {timestamp(report.complete_until)}"
    return f"{age}; {leader.name} {symptom(report.fault) if report.fault else 'keeps up with the archive'}"
