"""One cluster's life in the forecast's simulation, with a user, an operator that may be blind, and faults.

The simulation is the product's own (:mod:`pgherd.forecast`), so these tests cover it too. ``tests/system/crash`` uses a
real API server, and ``tests/system/e2e`` real Patroni and PostgreSQL.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from operator import attrgetter
from random import Random
from typing import Any, cast

import msgspec

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.desired.replicas import replica_count
from pgherd.facts.instances import Instance
from pgherd.facts.members import MemberRole
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.unknown import Unknown
from pgherd.forecast.effects import take_effect
from pgherd.forecast.pods import pods_start, statefulset_scales
from pgherd.forecast.simulation import TRANSITIONS
from pgherd.forecast.world import World
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.planning.passes import plan_tear_down
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.plan.invariants import assert_allowed, assert_plan_allowed, ends_all_members
from tests.pgherd.plan.worlds import KEY, NOW, make_cluster

MISSING_IMAGE = "registry.invalid/missing:1"
"""An image with which no pod starts."""
BETWEEN_PASSES = timedelta(seconds=5)
TROUBLES = ("nothing", "edit", "remove", "flag", "silence", "unhealthy", "crash", "orphan", "lag")


@dataclass
class Life:
    """``answers``: Patroni and the database can be asked. ``asleep``: there has been no leader since hibernation."""

    world: World
    spec: dict[str, Any]
    answers: bool = True
    asleep: bool = False

    @classmethod
    def begin(cls, options: Mapping[str, Any] | None = None, **spec: Any) -> Life:
        """A resource that has not been reconciled yet."""
        desired = {"numberOfInstances": 2, **spec}
        observed = make_cluster([], spec=desired, without="everything").observed
        resource = parse_postgresql(manifest(**desired))
        return cls(World(observed, resource, configuration(**(options or {})), NOW), desired)

    # --- actions of a user

    def change(self, **spec: Any) -> None:
        self.spec |= spec
        changed = manifest(**self.spec)
        self.world.manifest = parse_postgresql(changed)
        metadata = self.resource.metadata
        self._write(
            spec=msgspec.Raw(msgspec.json.encode(changed["spec"])),
            metadata=msgspec.structs.replace(metadata, generation=metadata.generation + 1),
        )

    def delete(self) -> None:
        metadata = msgspec.structs.replace(self.resource.metadata, deletion_timestamp=self.world.timestamp)
        self._write(metadata=metadata)

    # --- observations and actions of the operator

    @property
    def desired(self) -> int:
        """The desired number of members."""
        return 0 if self.spec.get("hibernated") else int(self.spec["numberOfInstances"])

    @property
    def resource(self) -> PostgresqlResource:
        assert self.world.observed.resource is not None
        return self.world.observed.resource

    @property
    def status(self) -> dict[str, Any]:
        return cast(dict[str, Any], msgspec.json.decode(self.resource.status))

    def observe(self) -> Observed:
        """Return the current observation."""
        observed = self.world.observed
        leader, runs = observed.leader, any(instance.running for instance in observed.instances)
        if not self.desired:
            observed = replace(observed, catalogs=NOT_ASKED)
        elif leader is None or not leader.is_healthy or not self.answers:
            observed = replace(observed, catalogs=Unknown("no member leads"))
        if self.answers and runs:
            return observed
        silent = tuple(replace(instance, member=None, status=None) for instance in observed.instances)
        reason = "no route to host" if runs else "no pod runs"
        return replace(observed, instances=silent, patroni=Unknown(reason))

    def plan(self) -> Plan:
        observed = self.observe()
        if self.resource.metadata.deleting:
            return plan_tear_down(observed, self.world.config, self.world.now).plan
        return plan_cluster(replace(self.world, observed=observed).cluster)

    def reconcile(self) -> Plan:
        """Run one pass, advance the clock, and return the plan."""
        self.world.now += BETWEEN_PASSES
        seen, plan, deleting = self.observe(), self.plan(), self.resource.metadata.deleting
        assert_plan_allowed(self.world, plan, deleting=deleting)
        for step in plan.effects:
            assert_allowed(self.world, seen, step, deleting=deleting)
            take_effect(self.world, step)
            self.asleep = self.asleep or (bool(self.spec.get("hibernated")) and ends_all_members(step))
        if not deleting:
            self._write(status=msgspec.Raw(msgspec.json.encode(self.derive(plan))))
        return plan

    def derive(self, plan: Plan) -> dict[str, Any]:
        """The status after this plan."""
        observed = self.observe()
        account = StatusFacts(observed, plan, replica_count(self.world.context), previous=self.status)
        return derive_status(account, self.world.now.strftime("%Y-%m-%dT%H:%M:%SZ"))

    # --- external events

    def transition(self, happening: Callable[[World], None]) -> bool:
        """True if anything happened. A pod with a missing image does not start, and no leader is removed."""
        before = self.world.observed
        happening(self.world)
        if happening is pods_start:
            self._keep_from_starting()
        if happening is statefulset_scales:
            self._assert_leader_stays(before)
        if self.asleep and (leader := self.world.observed.leader) is not None:
            assert leader.ordinal == 0, "a member leads that may lack the rows of the last moment"
            self.asleep = False
        parts = attrgetter("instances", "children", "patroni_state")
        if parts(self.world.observed) == parts(before):
            self.world.observed = before
        return self.world.observed is not before

    def everything_happens(self) -> bool:
        moved = [self.transition(happening) for happening in TRANSITIONS]
        return any(moved)

    def settle(self, passes: int = 200) -> None:
        """Run fair passes until nothing is planned or happens. Raise AssertionError if that takes too many."""
        self.answers = True
        plan = Plan(KEY)
        for _ in range(passes):
            plan = self.reconcile()
            moved = self.everything_happens()
            if not moved and not list(plan.steps) and not plan.blocked:
                return
        raise AssertionError(f"no end in sight: {[step.describe() for step in plan.steps]} {plan.blocked} {self}")

    def trouble(self, rng: Random) -> None:
        """Inject a failure."""
        world, instances = self.world, self.world.observed.instances
        name = rng.choice([instance.name for instance in instances]) if instances else ""
        match rng.choice(TROUBLES):
            case "edit":
                self._edit(rng)
            case "remove":
                kind = rng.choice(("Service", "PodDisruptionBudget"))
                if names := list(world.observed.children.get(kind, {})):
                    world.remove(kind, "", rng.choice(names))
            case "orphan":
                world.remove("StatefulSet", "", KEY.name)
            case "silence":
                self.answers = not self.answers
            case "flag":
                self._change(name, lambda instance: replace(instance, flagged=True))
            case "unhealthy":
                self._change(name, _unhealthy)
            case "lag":
                self._change(name, _lagging)
            case "crash":
                self._change(name, lambda instance: _stopped(instance) if instance.running else instance)

    def __str__(self) -> str:
        members = [
            f"{instance.ordinal}: {instance.member and f'{instance.member.role} {instance.member.state}'} "
            f"{'terminating' if instance.terminating else 'running' if instance.running else instance.trouble or '-'}"
            for instance in self.world.observed.instances
        ]
        return f"{self.desired} wanted, {'; '.join(members)}"

    # --- helpers

    def _write(self, **changes: Any) -> None:
        resource = msgspec.structs.replace(self.resource, **changes)
        self.world.observed = replace(self.world.observed, resource=resource, manifest=self.world.manifest)

    def _change(self, name: str, change: Callable[[Instance], Instance]) -> None:
        self.world.change_instances(lambda instance: change(instance) if instance.name == name else instance)

    def _edit(self, rng: Random) -> None:
        """Another manager takes over a field of ours."""
        ours = [
            (kind, view)
            for kind, views in self.world.observed.children.items()
            for view in views.values()
            if view.metadata.ownership and kind != "Secret"
        ]
        if ours:
            kind, view = rng.choice(ours)
            metadata = msgspec.structs.replace(view.metadata, ownership=b"less than ours")
            self.world.put(kind, msgspec.structs.replace(view, metadata=metadata))

    def _keep_from_starting(self) -> None:
        def kept(instance: Instance) -> Instance:
            unhealthy = instance.images["postgres"] == MISSING_IMAGE and instance.member is None
            return (
                replace(_stopped(instance), trouble="ErrImagePull", has_container_error=True)
                if unhealthy and instance.running
                else instance
            )

        self.world.change_instances(kept)

    def _assert_leader_stays(self, before: Observed) -> None:
        leader, statefulset = before.leader, before.statefulset
        if leader is None or leader.terminating or statefulset is None or not statefulset.spec.replicas:
            return
        assert not next(one for one in self.world.observed.instances if one.name == leader.name).terminating


def _stopped(instance: Instance) -> Instance:
    return replace(instance, running=False, ready=False, member=None, status=None)


def _unhealthy(instance: Instance) -> Instance:
    return replace(instance, member=replace(instance.member, state="starting")) if instance.member else instance


def _lagging(instance: Instance) -> Instance:
    if instance.member is None or instance.member.role is not MemberRole.REPLICA:
        return instance
    return replace(instance, member=replace(instance.member, lag=10**9))
