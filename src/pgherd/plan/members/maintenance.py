"""Applies configuration to running members: patches Patroni's dynamic configuration and restarts PostgreSQL.

:mod:`pgherd.plan.disturbance` decides whether these steps may run in a pass.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from pgherd.api.conditions import ConditionType
from pgherd.desired.patroni.dynamic_configuration import configuration_patch
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.desired.replicas import replica_count
from pgherd.facts.instances import Instance
from pgherd.facts.members import Member
from pgherd.facts.objects.merge_patch import merged
from pgherd.facts.reports.member_settings import describe_loading, members_loading
from pgherd.facts.reports.read_only import is_read_only_mode
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.managed_keys import dropped_keys
from pgherd.plan.databases.publications import in_time
from pgherd.plan.leadership.only_standby import commits_need_standby, is_only_standby
from pgherd.plan.members.causes import restart_reason
from pgherd.plan.members.repetition import futile_restarts, why_not_restart
from pgherd.plan.members.restart_order import has_replayed_decreases, only_decreases, take_smaller_values_at
from pgherd.plan.members.scaling import live_replicas
from pgherd.plan.plan import Blocked
from pgherd.plan.rollout_slots import held_back
from pgherd.plan.steps import PatchDynamicConfiguration, RestartMember, Step, Wait
from pgjobs.image_defaults import IMAGE_SETTINGS

DEFAULT_LOOP_WAIT = IMAGE_SETTINGS["loop_wait"]
RECHECK = 10.0
LONG_AGO = datetime.fromtimestamp(0, UTC)


def plan_configuration(cluster: Cluster, dynamic: Mapping[str, Any], *, changes_role: bool) -> Iterator[Step]:
    """Patch Patroni's dynamic configuration where it differs from the desired one."""
    dropped = dropped_keys(cluster.observed, cluster.context)
    patch = in_time(cluster, configuration_patch(cluster.context, dynamic, dropped), dynamic)
    if changes_role:
        del patch[SECTION]  # a separate concern, which checks the source first
    if not patch:
        return
    # The member that receives the patch loads it first. Prefer the primary, because others may wait for its restart.
    running = [instance for instance in cluster.observed.instances if instance.running]
    yield PatchDynamicConfiguration(
        reason="the values differ from the manifest",
        cluster=cluster.observed.key.name,
        patch=patch,
        stops_writes=_stops_writes(cluster, dynamic, patch),
        makes_read_only=is_read_only_mode(patch) and not (is_read_only_mode(dynamic) or cluster.context.is_standby),
        addresses=tuple(instance.address for instance in sorted(running, key=lambda instance: not instance.is_leader)),
    )
    pause = dynamic.get("loop_wait", DEFAULT_LOOP_WAIT)
    yield Wait(
        reason="Patroni applies the configuration in its next loop",
        seconds=float(pause if isinstance(pause, int | float) else DEFAULT_LOOP_WAIT) + 2,
    )


def _stops_writes(cluster: Cluster, dynamic: Mapping[str, Any], patch: Mapping[str, Any]) -> bool:
    is_alone = replica_count(cluster.context) == 1 and not cluster.context.is_standby
    return is_alone and commits_need_standby(merged(dynamic, patch)) and not commits_need_standby(dynamic)


def plan_restarts(cluster: Cluster, pending: Sequence[Member], outdated: Mapping[str, str]) -> Iterator[Step | Blocked]:
    """Restart the next of the ``pending`` members. Those with ``outdated`` pods are left to the rolling update.

    The order is known only when all members have loaded the change. The primary, which gets it first, must not restart
    with a higher limit before its replicas.
    """
    if loading := members_loading(cluster.observed.instances, cluster.observed.dynamic):
        yield Wait(reason=describe_loading(loading), seconds=RECHECK)
        return
    for member in pending:
        instance = next((instance for instance in cluster.observed.instances if instance.name == member.name), None)
        if instance is None or instance.terminating or instance.name in outdated:
            if member.is_leader:
                return  # the remaining members must restart after the leader
            continue  # its pod is gone or will be recreated, which also restarts PostgreSQL
        if instance.ordinal >= live_replicas(cluster):
            continue  # it is being removed
        if instance.status is None:
            # It may be a new pod that already has the new values. Also, only its own Patroni can restart it.
            yield Wait(reason=f"waiting for {member.name} to report whether it needs a restart", seconds=RECHECK)
            return
        if not instance.status.pending_restart:
            continue  # already restarted; the cluster view is stale
        # The cluster view may predate its last restart.
        member = replace(member, pending_changes=instance.status.pending_changes or member.pending_changes)
        if member.pending_changes and (futile := why_not_restart(cluster, instance, restart_reason(member))):
            yield Blocked(f"restart PostgreSQL in {member.name} ({restart_reason(member)})", futile, alarm=True)
            if only_decreases(member) and not member.is_leader:
                continue  # no other member depends on it
            return
        if only_decreases(member):
            if outdated:
                continue  # smaller values come after the rolling update
            if not has_replayed_decreases(member) and (wait := _for_primary(cluster, instance)):
                yield wait
                return
        step = _restart(cluster, member, instance)
        if isinstance(step, RestartMember) and (held := held_back(cluster, "restart", step.describe())):
            yield held
            return
        yield step
        yield Wait(reason="members restart one after another", seconds=RECHECK)
        return


def _for_primary(cluster: Cluster, replica: Instance) -> Wait | None:
    """Wait until the replica has replayed the primary's decreased values; None if no wait is needed."""
    leader, resource = cluster.observed.leader, cluster.observed.resource
    if leader is None or leader is replica:
        return None
    since = resource.true_since(ConditionType.PROGRESSING) if resource is not None else None
    if since is None and resource is not None and resource.loses_conditions:
        since = LONG_AGO  # else this would wait forever
    seconds = (take_smaller_values_at(leader, since or cluster.now) - cluster.now).total_seconds()
    reason = f"{replica.name} restarts once it has replayed the lower values of {leader.name}"
    return Wait(reason=reason, seconds=seconds) if seconds > 0 else None


def _restart(cluster: Cluster, member: Member, instance: Instance) -> Step | Blocked:
    unhealthy = [
        instance.name
        for instance in cluster.observed.instances
        if instance.name != member.name and not instance.is_healthy
    ]
    if unhealthy:
        return Blocked(f"restart PostgreSQL in {member.name}", f"{', '.join(unhealthy)} is not healthy")
    return RestartMember(
        reason=restart_reason(member),
        namespace=cluster.observed.key.namespace,
        attempt=futile_restarts(instance, restart_reason(member)) + 1,
        member=member.name,
        address=instance.address,
        primary=member.is_leader,
        stops_writes=is_only_standby(cluster.observed, member.name),
    )
