"""Simulates Patroni: members join, elect a leader, replicate from it and load configuration changes.

Each transition is one function, as in :mod:`pgherd.forecast.pods`. Failures that need manual action persist: a member
on an unreachable node, and a member whose data must be inspected.
"""

from __future__ import annotations

from dataclasses import replace

from pgherd.desired.network.endpoints import desired_adopted
from pgherd.desired.patroni.dynamic_configuration import configuration_patch
from pgherd.desired.patroni.standby_section import standby_change
from pgherd.facts.consumers import connected_consumers, recorded_consumers
from pgherd.facts.instances import Instance
from pgherd.facts.members import Member, MemberRole, MemberStatus, PatroniCluster, PendingChange
from pgherd.facts.minor_versions import data_writer
from pgherd.facts.patroni_state import StateKey, StateObject
from pgherd.facts.reports.member_settings import members_loading
from pgherd.facts.unknown import Unknown
from pgherd.forecast import databases
from pgherd.forecast.objects import by_others
from pgherd.forecast.world import World
from pgherd.plan.leadership.candidates import is_synchronous, maximum_lag
from pgherd.plan.members.new_standby import lacks_standby, may_be_chosen
from pgherd.plan.members.restart_order import decreases
from pgjobs import wal_volume
from pgjobs.member_settings import LOADED_TAG, settings_digest

PRIMARY, REPLICA = "master", "replica"


def members_copy(world: World) -> None:
    """Let a leader in etcd take over Patroni's ConfigMaps as copies, such as those from before a move."""
    observed, state = world.observed, world.observed.known_state
    store = observed.store_of(observed.leader.name) if observed.leader is not None else None
    if store is None or not store.is_etcd:
        return
    objects = tuple(
        replace(one, is_copy=True) if one.kind == store.objects and one.key is not StateKey.FAILOVER else one
        for one in state.objects
    )
    world.set_patroni_state(replace(state, objects=objects))


def members_join(world: World) -> None:
    """Register running pods as members. The first one bootstraps the cluster."""
    if not any(_is_new(instance) for instance in world.observed.instances):
        return
    if isinstance(world.observed.patroni, Unknown):
        _start_patroni(world)
    world.change_instances(lambda instance: started(world, instance) if _is_new(instance) else instance)


def members_elect(world: World) -> None:
    """Elect a new leader if the leader's PostgreSQL has stopped."""
    instances, leader = world.observed.instances, world.observed.leader
    if leader is not None and (_runs(leader) or leader.lost):
        return
    able = [instance for instance in instances if _runs(instance) and not _stays(instance)]
    if able:
        promote_member(world, able[0].name)


def members_follow(world: World) -> None:
    """Bring the leader up and make the replicas stream from it."""
    leader, patroni = world.observed.leader, world.observed.patroni
    if leader is None or not _runs(leader) or not isinstance(patroni, PatroniCluster):
        return
    limit = maximum_lag(patroni.dynamic)
    coming = {
        instance.name
        for instance in world.observed.instances
        if _runs(instance) and not _stays(instance) and not _is_settled(instance, leader, limit)
    }
    if coming:
        leading = leader.member.role if leader.member is not None else MemberRole.LEADER
        roles = {leader.name: leading} | dict.fromkeys(_synchronous(patroni, leader), MemberRole.SYNC_STANDBY)
        world.change_instances(
            lambda instance: (
                _up(world, instance, roles.get(instance.name, MemberRole.REPLICA), _timeline(leader))
                if instance.name in coming
                else instance
            )
        )


def members_synchronize(world: World) -> None:
    """Make one more streaming replica synchronous if the primary lacks a standby, as after a change of the mode."""
    leader, patroni = world.observed.leader, world.observed.patroni
    if leader is None or not _runs(leader) or not isinstance(patroni, PatroniCluster) or not lacks_standby(patroni):
        return
    streaming = (one.member for one in world.observed.instances if one.streams and _runs(one) and not _stays(one))
    if chosen := next((member for member in streaming if member is not None and may_be_chosen(member)), None):
        standby = replace(chosen, role=MemberRole.SYNC_STANDBY)
        world.change_instances(lambda one: replace(one, member=standby) if one.name == standby.name else one)


def consumers_reconnect(world: World) -> None:
    """Let the standby clusters and subscribers for which a stopping cluster waits stream from its leader."""
    leader = world.observed.leader
    missing = recorded_consumers(world.observed).names - connected_consumers(world.observed, "streaming")
    if missing and leader is not None and leader.status is not None:
        status = replace(leader.status, senders=(*leader.status.senders, *((name, "streaming") for name in missing)))
        world.change_instances(lambda one: replace(one, status=status) if one.is_leader else one)


def members_load_configuration(world: World) -> None:
    """Make each Patroni report that it has loaded a configuration change, and the restart that this requires."""
    if loading := members_loading(world.observed.instances, world.observed.dynamic):
        tag = {LOADED_TAG: settings_digest(world.observed.dynamic)}
        world.change_instances(
            lambda one: (
                replace(one, member=replace(one.member, tags={**one.member.tags, **tag}))
                if one.name in loading and one.member is not None
                else one
            )
        )
    if unreported := world.unreported:
        world.unreported = {}
        world.change_instances(
            lambda instance: (
                with_pending(instance, _joined(pending_of(instance), unreported[instance.name]))
                if instance.name in unreported and instance.member is not None
                else instance
            )
        )


def started(world: World, instance: Instance) -> Instance:
    """Start PostgreSQL with the current configuration.

    On a replica, decreased hot standby parameters stay pending until it restarts after the primary, or after its own
    promotion.
    """
    smaller = () if instance.is_leader else unapplied_decreases(world)
    member = instance.member or _new_member(world, instance)
    world.unreported = {name: changes for name, changes in world.unreported.items() if name != instance.name}
    status = MemberStatus(
        name=instance.name,
        state="starting",
        role="primary" if member.is_leader else "replica",
        timeline=member.timeline,
        server_version=_version(world),
        scope=world.observed.key.name,
        started_at=world.timestamp,
    )
    return with_pending(replace(instance, member=replace(member, state="starting"), status=status), smaller)


def _new_member(world: World, instance: Instance) -> Member:
    """Return the member of a new pod. The model assumes that it moves its WAL as the pod asks."""
    stage = world.observed.wal_stage_of(instance.name)
    tags = {wal_volume.TAG: {"stage": stage.value, "directories": int(stage is wal_volume.Stage.USE)}}
    return Member(instance.name, MemberRole.REPLICA, "starting", 0, Unknown("it starts"), tags=tags)


def unapplied_decreases(world: World) -> tuple[PendingChange, ...]:
    """Return the decreases that the leader has not applied yet, or had not applied when its pod stopped."""
    leader = world.observed.leader
    if leader is None:
        return world.last_decreases
    return decreases(_joined(pending_of(leader), world.unreported.get(leader.name, ())))


def promote_member(world: World, name: str) -> None:
    """Promote the member on a new timeline. The previous leader restarts as its replica."""
    patroni, previous = world.observed.patroni, world.observed.leader
    timeline = max((_timeline(instance) for instance in world.observed.instances), default=0) + 1
    if not isinstance(patroni, PatroniCluster):
        return

    role = MemberRole.STANDBY_LEADER if world.context.is_standby else MemberRole.LEADER

    def changed(instance: Instance) -> Instance:
        if instance.member is None:
            return instance
        if instance.name == name:
            member = replace(instance.member, role=role, state="running", timeline=timeline, lag=0)
            return replace(instance, member=member)
        if previous is None or instance.name != previous.name:
            return instance
        demoted = replace(instance, member=replace(instance.member, role=MemberRole.REPLICA, state="stopped"))
        return started(world, demoted) if _runs(instance) else demoted

    world.change_instances(changed)


def pending_of(instance: Instance) -> tuple[PendingChange, ...]:
    """Return the parameter changes that wait for a restart."""
    return instance.member.pending_changes if instance.member is not None else ()


def with_pending(instance: Instance, changes: tuple[PendingChange, ...]) -> Instance:
    """Return the instance with ``changes`` as its pending restart."""
    member, status = instance.member, instance.status
    if member is not None:
        member = replace(member, pending_restart=bool(changes), pending_changes=changes)
    if status is not None:
        status = replace(status, pending_restart=bool(changes), pending_changes=changes)
    return replace(instance, member=member, status=status)


def _joined(present: tuple[PendingChange, ...], changes: tuple[PendingChange, ...]) -> tuple[PendingChange, ...]:
    """Merge pending changes. A parameter that is set back to its running value is no longer pending."""
    pending = {change.parameter: change for change in present}
    for change in changes:
        previous = pending.pop(change.parameter, change)
        if previous.old != change.new:
            pending[change.parameter] = replace(change, old=previous.old)
    return tuple(pending.values())


def _runs(instance: Instance) -> bool:
    return instance.running and not instance.terminating and instance.member is not None


def _is_new(instance: Instance) -> bool:
    """True if the container is running but Patroni does not list the member yet."""
    return instance.running and not instance.terminating and not instance.lost and instance.member is None


def _stays(instance: Instance) -> bool:
    """True if the member cannot recover without manual action."""
    return instance.lost or (instance.member is not None and bool(instance.member.waits_for_copy))


def _is_settled(instance: Instance, leader: Instance, limit: int) -> bool:
    """True if the member is healthy, reachable, and either the leader or caught up."""
    follows = instance.is_leader or (instance.streams and instance.follows(_timeline(leader), limit))
    return instance.is_healthy and instance.ready and follows and instance.status is not None


def _timeline(instance: Instance) -> int:
    timeline = instance.member.timeline if instance.member is not None else 0
    return timeline if isinstance(timeline, int) else 0


def _synchronous(patroni: PatroniCluster, leader: Instance) -> list[str]:
    """Names of the members that Patroni makes synchronous standbys."""
    if isinstance(patroni.dynamic, Unknown) or not is_synchronous(patroni.dynamic):
        return []
    count = int(patroni.dynamic.get("synchronous_node_count") or 1)
    return [member.name for member in patroni.members if member.name != leader.name and count > 0]


def _up(world: World, instance: Instance, role: MemberRole, timeline: int) -> Instance:
    """Return the instance, running in the given role."""
    leads = role in (MemberRole.LEADER, MemberRole.STANDBY_LEADER)
    previous = instance.member or _new_member(world, instance)
    member = replace(previous, role=role, state="running" if leads else "streaming", timeline=timeline, lag=0)
    status = MemberStatus(
        name=instance.name,
        state="running",
        role="primary" if leads else "replica",
        timeline=timeline,
        server_version=_version(world),
        scope=world.observed.key.name,
        pending_restart=member.pending_restart,
        pending_changes=member.pending_changes,
        started_at=instance.started_at or world.timestamp,
        position=max((one.status.position or 0 for one in world.observed.instances if one.status), default=0),
        streams=not leads,
    )
    label = PRIMARY if leads else REPLICA
    return replace(
        instance,
        role=label,
        running=True,
        ready=True,
        trouble="",
        has_container_error=False,
        member=member,
        status=status,
    )


def _version(world: World) -> int:
    """Assume that a new server is as recent as the one that has written the data."""
    present = world.observed.server_version or _upgraded_to(world) or world.context.pod_version
    major, writer = int(present or world.manifest.spec.postgresql.version), data_writer(world.observed)
    return writer.number if writer is not None and writer.major == major else major * 10000


def _upgraded_to(world: World) -> str:
    """Return the version of a hibernated cluster's last upgrade; empty if there was none or it was rolled back."""
    changed = [
        operation
        for operation in world.observed.operations or ()
        if operation.spec.action in ("Upgrade", "Revert")
        and operation.status.phase == "Succeeded"
        and "check" not in operation.spec.arguments
    ]
    last = max(changed, key=lambda operation: operation.status.completion_time or "", default=None)
    return last.spec.arguments.get("to", "") if last is not None else ""


def _start_patroni(world: World) -> None:
    """Simulate the first member's start: Patroni's configuration, its objects, and the catalogs of a new cluster."""
    context, observed = world.context, world.observed
    has_data = observed.known_state.is_initialized
    dynamic = {**configuration_patch(context, {}), **standby_change(context, {}, ())}
    world.observed = replace(observed, patroni=PatroniCluster((), scope=observed.key.name, dynamic=dynamic))
    written: list[StateObject] = []
    for manifest in desired_adopted(context):
        kind, name = manifest["kind"], manifest["metadata"]["name"]
        for key in (StateKey.LEADER, StateKey.CONFIG):
            if name.endswith(f"-{key}") and kind != "Service":
                world.put(kind, view := by_others(kind, name, observed.key.namespace, {}))
                written.append(StateObject(key, kind, name, view.metadata.uid))
    state = observed.known_state
    for stored in written:
        state = state.without(stored.kind, stored.name)
    world.set_patroni_state(replace(state, identifier="1", objects=(*written, *state.objects)))
    if context.is_standby or has_data:
        return  # the catalogs are unknown until there is a leader
    world.observed = replace(world.observed, catalogs=databases.bootstrapped(world))
