"""Decides which action may disturb clients in a pass. These are all such actions on members, by precedence:

=  ==============  ==========================================================================================
1  operation       Requested by a user, so it waits for nothing below.
2  node drain      Waits for 1, like a requested switchover.
3  scaling down    Waits for 1 and 2.
4  cluster role    Promotion, demotion and the handover between them. A demotion waits for 1.
5  configuration   Waits for 3, and while the new pod template is held back.
6  restart         Waits for 1 to 5, so that one restart applies all changed parameters.
7  rolling update  Waits for 1 to 6, and while the new pod template is held back (spec lifecycle 3.2, 9.7).
=  ==============  ==========================================================================================

A promotion waits only for its source, because nobody may accept writes meanwhile. A second writer stops at once.

An action comes after those that make it unnecessary or safer. A blocked action does not hold back later ones: a restart
that waits for an unhealthy member does not prevent the repair of that member's pod. Neither does an operation,
because it may be waiting for that member.

The planner refuses every step that endangers the last copy of the data. Actions 1 and 3 ask that rule early, so that
they do not count as running and hold back the cure.

Actions 6 and 7 also wait for resizes in place, which disturb no client but may turn into a rolling update.

The planners of these actions do not call each other. Each checks its own safety conditions, maintenance window
(:mod:`pgherd.plan.windows`) and rollout slot (:mod:`pgherd.plan.rollout_slots`).
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from pgherd.desired.replicas import replica_count
from pgherd.facts.admission import is_held
from pgherd.facts.members import PatroniCluster
from pgherd.facts.unknown import Unknown
from pgherd.fields.operation_stages import SWITCHING_DATA
from pgherd.plan.cluster import Cluster
from pgherd.plan.members.causes import pods_to_recreate
from pgherd.plan.members.maintenance import plan_configuration, plan_restarts
from pgherd.plan.members.node_drain import leader_must_leave, plan_node_drain
from pgherd.plan.members.repetition import futile_recreations
from pgherd.plan.members.resize import plan_resizes
from pgherd.plan.members.restart_order import restart_order
from pgherd.plan.members.rolling_update import plan_rolling_update
from pgherd.plan.members.scaling import Scale, is_shrinking, live_replicas, plan_scale
from pgherd.plan.members.statefulset import plan_pods
from pgherd.plan.operations.cancellation import plan_cancellations
from pgherd.plan.operations.mixed_versions import held_pods
from pgherd.plan.operations.operations import Turn, plan_operations, queue
from pgherd.plan.pair.cluster_role import plan_cluster_role
from pgherd.plan.pair.observation import RoleChange, needs_source_archive, role_change
from pgherd.plan.plan import NEW_TEMPLATE, Blocked
from pgherd.plan.releases import obstacle_to, released_by_scaling, why_not_remove
from pgherd.plan.start_obstacles import why_not_stop
from pgherd.plan.steps import Apply, ChangeClusterRole, Delete, Impact, RestartMember, Step, Switchover, Wait
from pgherd.plan.volumes.last_copy import why_not_release
from pgherd.plan.volumes.wal_volume import within_window

Items = tuple[Step | Blocked, ...]

RECHECK = 10.0


class Pass(Cluster):
    """A cluster with the disturbing actions of one pass, in order of precedence.

    Each action is planned once, on first use, and reads only the actions above it. It consults them only if it has work
    to do, so that a ManifestError does not spread to unrelated concerns.
    """

    @staticmethod
    def of(cluster: Cluster) -> Pass:
        """Start a pass over the cluster, unless it is one already."""
        if isinstance(cluster, Pass):
            return cluster
        return Pass(cluster.observed, cluster.config, within_window(cluster), cluster.now)

    @cached_property
    def operations(self) -> Items:
        return tuple(plan_operations(self, self._queue))

    @cached_property
    def cancellations(self) -> Items:
        return tuple(plan_cancellations(self, [turn.operation for turn in self._queue if turn.needs_its_jobs]))

    @cached_property
    def node_drain(self) -> Items:
        if not leader_must_leave(self):
            return ()
        return self._wait_for_operation(action="Switchover") or tuple(plan_node_drain(self))

    @cached_property
    def scaling(self) -> Scale:
        current = live_replicas(self)
        if current and self.stops and (wait := self._wait_for_operation()):
            return Scale(current, wait)
        if is_shrinking(self):
            if _has(self.node_drain, Switchover):
                return Scale(current, _wait("the primary leaves its node before members are removed"))
            if wait := self._wait_for_operation(now=True):
                return Scale(current, wait)
            if reason := why_not_remove(self.observed, self.statefulset, current - 1, stops=self.stops):
                subject = f"scale from {current} to {replica_count(self.context)}"
                return Scale(current, (Blocked(subject, reason, needs_user=True),))
        scale = plan_scale(self)
        if scale.replicas < current:
            release = released_by_scaling(self.observed, self.statefulset, scale.replicas)
            if reason := why_not_release(self.observed, release):
                return Scale(
                    current,
                    (Blocked(f"scale from {current} to {scale.replicas}", reason, alarm=True, needs_user=True),),
                )
        return scale

    @cached_property
    def pods(self) -> Items:
        """The steps for the StatefulSet, which carry out the scaling."""
        return tuple(plan_pods(self, self.scaling))

    @cached_property
    def cluster_role(self) -> Items:
        items = tuple(plan_cluster_role(self))
        demotes = any(isinstance(item, ChangeClusterRole) and item.follows for item in items)
        return (self._wait_for_operation() if demotes else ()) or items

    @cached_property
    def configuration(self) -> Items:
        if self.scaling.disturbs:
            return _wait("the number of members changes first")
        patroni = self.observed.patroni
        if isinstance(patroni, Unknown) or isinstance(patroni.dynamic, Unknown) or not patroni.dynamic:
            return ()
        if self._template_is_held():
            return ()  # the StatefulSet must record the managed keys before Patroni gets them
        return tuple(plan_configuration(self, patroni.dynamic, changes_role=self._role_change is not None))

    @cached_property
    def resizes(self) -> Items:
        return tuple(plan_resizes(self, self._outdated))

    @cached_property
    def restarts(self) -> Items:
        patroni = self.observed.patroni
        pending = restart_order(patroni) if isinstance(patroni, PatroniCluster) else ()
        if not pending or self.disturbing_operation() or self._is_busy():
            return ()
        return tuple(plan_restarts(self, pending, self._outdated))

    @cached_property
    def rolling_update(self) -> Items:
        if not self._outdated:
            return tuple(self._futile.values())
        if held := tuple(held_pods(self.observed)):
            return held
        if self._is_busy() or self._template_is_held() or _has(self.restarts, RestartMember):
            return ()
        writes, waits = _has(self.pods, Apply, Delete), bool(self.disturbing_operation())
        return tuple(plan_rolling_update(self, self._outdated, being_written=writes, only_repairs=waits))

    def obstacle_to(self, step: Step) -> str:
        """Return why the step must not run, whichever concern has planned it; empty if it may."""
        return obstacle_to(self.observed, step) or why_not_stop(self.observed, step)

    def disturbing_operation(self, *, now: bool = False, action: str = "") -> str:
        """Return the name of a running operation that changes the leader or restarts members; otherwise empty.

        With ``now``, it counts only if it does so in this pass, not while it waits. With an ``action``, it does not
        count in a stage that would let such an operation go first.
        """
        for turn in self._queue:
            if turn.holds_queue:
                acts = any(step.impact not in (Impact.NONE, Impact.RELOAD) for step in turn.progress.act)
                is_noticed = acts or turn.stage is SWITCHING_DATA
                if is_noticed or (not now and turn.operation.kind.disturbs and action not in turn.stage.first):
                    return turn.operation.metadata.name
        return ""

    def _wait_for_operation(self, *, now: bool = False, action: str = "") -> Items:
        name = self.disturbing_operation(now=now, action=action)
        return _wait(f"PostgresOperation {name} goes first") if name else ()

    def _is_busy(self) -> bool:
        """True if one of the actions 2 to 5 runs in this pass, or a pod is being resized."""
        return (
            _has(self.node_drain, Switchover)
            or self.scaling.disturbs
            or _has(self.cluster_role, ChangeClusterRole, Switchover, Wait)
            or bool(self.configuration)
            or _has(self.resizes, Wait)
        )

    def _template_is_held(self) -> bool:
        """True if the new pod template waits for a rollout slot, a missing object, its check or a promotion."""
        if self.context.template_check.holds_changes or needs_source_archive(self.observed, self.context):
            return True
        if not self.observed.rollout_wait_reason and not self.context.verdicts.against_new_pods:
            return False
        return any(isinstance(item, Blocked) and item.what == NEW_TEMPLATE for item in self.pods)

    @cached_property
    def _queue(self) -> list[Turn]:
        return queue(self, self.obstacle_to)

    @cached_property
    def _role_change(self) -> RoleChange | None:
        return role_change(self.observed, self.context)

    @cached_property
    def _outdated(self) -> Mapping[str, str]:
        return {name: reason for name, reason in self._causes.items() if name not in self._futile}

    @cached_property
    def _futile(self) -> Mapping[str, Blocked]:
        return futile_recreations(self, self._causes)

    @cached_property
    def _causes(self) -> Mapping[str, str]:
        """Pods that wait to be admitted are left to :mod:`pgherd.plan.members.admission`."""
        held = {instance.name for instance in self.observed.instances if is_held(instance)}
        return {name: cause for name, cause in pods_to_recreate(self).items() if name not in held}


def _has(items: Items, *kinds: type[Step]) -> bool:
    return any(isinstance(item, kinds) for item in items)


def _wait(reason: str) -> Items:
    return (Wait(reason=reason, seconds=RECHECK),)
