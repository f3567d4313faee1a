"""Invariants for every step in every cluster, checked against the state in which the step starts.

* a healthy copy is given up only while all others that the cluster has are healthy, and it never is the leader of more
  than one;
* a member that leads is not removed, unless none is wanted;
* a cluster goes to sleep with member 0 as its last one;
* in one pass at most one thing happens that a client can notice;
* the content of a Secret never changes; claims in use only grow; StatefulSets go only with their pods orphaned.
"""

from __future__ import annotations

from pgherd.api.quantity import parse
from pgherd.desired.replicas import replica_count
from pgherd.facts.instances import Instance
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.forecast.world import World
from pgherd.plan.plan import Plan
from pgherd.plan.steps import (
    Apply,
    CreateSecret,
    Delete,
    Impact,
    PatchDynamicConfiguration,
    PatchObject,
    RecreatePod,
    RestartMember,
    Step,
    Switchover,
)


def ends_all_members(step: Step) -> bool:
    """True if no pod is left after this step."""
    return isinstance(step, Apply) and step.manifest["kind"] == "StatefulSet" and not step.manifest["spec"]["replicas"]


def assert_plan_allowed(world: World, plan: Plan, *, deleting: bool) -> None:
    """Check the plan as a whole."""
    statefulset = world.observed.statefulset
    for step in plan.steps:
        if isinstance(step, Apply) and step.manifest["kind"] == "StatefulSet" and statefulset is not None:
            shrinks = step.manifest["spec"]["replicas"] < statefulset.spec.replicas
            assert not shrinks or step.impact in (Impact.FEWER_REPLICAS, Impact.NO_MEMBERS)
    noticed = [step for step in plan.steps if step.impact not in (Impact.NONE, Impact.RELOAD)]
    assert deleting or len(noticed) <= 1, [step.describe() for step in noticed]


def assert_allowed(world: World, seen: Observed, step: Step, *, deleting: bool) -> None:
    """Check one step. ``seen`` is what the operator knew of the world."""
    observed, answers = world.observed, not isinstance(seen.patroni, Unknown)
    match step:
        case CreateSecret():
            assert observed.child("Secret", step.manifest["metadata"]["name"]) is None
        case Apply():
            if world.cluster.postgresql.spec.hibernated and ends_all_members(step):
                assert not any(instance.ordinal for instance in observed.instances), "another member is still there"
            name = step.manifest["metadata"]["name"]
            new = step.manifest["kind"] != "Secret" or observed.child("Secret", name) is None
            derived = {"userlist.txt"}
            assert new or set(step.manifest.get("data", ())) <= derived, "the content of a Secret is written again"
        case RecreatePod():
            _assert_pod_may_go(world, step, answers=answers)
        case Delete():
            _assert_object_may_go(observed, step, deleting=deleting)
        case PatchObject(kind="PersistentVolumeClaim"):
            if (spec := step.patch.get("spec")) is not None:
                size = spec["resources"]["requests"]["storage"]
                assert parse(size) > parse(observed.all_claims[step.name].spec.storage)
        case PatchDynamicConfiguration():
            assert answers
        case RestartMember():
            assert answers
            others = [instance for instance in observed.instances if instance.name != step.member]
            assert all(instance.is_healthy for instance in others), "a restart while another one is not well"
        case Switchover():
            assert answers
            assert observed.leader is not None
            assert observed.leader.name == step.leader
            heir = _instance(observed, step.candidate)
            assert heir.is_healthy
            assert heir.member is not None
            assert heir.member.lag == 0


def _assert_pod_may_go(world: World, step: RecreatePod, *, answers: bool) -> None:
    observed, target = world.observed, _instance(world.observed, step.name)
    others = [instance for instance in observed.instances if instance is not target]
    assert target.uid == step.uid
    assert not any(instance.terminating for instance in others), "two pods at once"
    if target.is_healthy:
        assert answers, "a healthy copy is given up blind"
        assert all(instance.is_healthy and instance.member.lag == 0 for instance in others if instance.member)
        assert all(instance.member is not None for instance in others)
        desired = replica_count(world.context)
        assert len(observed.instances) >= desired, "a healthy copy is given up while members are missing"
    assert not (target.is_leader and others), "the leader is taken from its followers"
    statefulset = observed.statefulset
    assert statefulset is not None
    known = statefulset.status.observed_generation == statefulset.metadata.generation
    assert known, "its controller does not know the template yet"


def _assert_object_may_go(observed: Observed, step: Delete, *, deleting: bool) -> None:
    if step.kind == "Pod":
        assert deleting or step.name not in {instance.name for instance in observed.instances}
        return
    child = observed.child(step.kind, step.name, step.namespace)
    assert child is not None
    assert child.metadata.uid == step.uid
    if step.kind == "StatefulSet":
        assert step.propagation == "Orphan"
    elif step.name.startswith("pgwal-") and not deleting:
        assert observed.wal_stage_of(step.name.removeprefix("pgwal-")) == "absent", "its pod mounts it"
    elif step.subject != f"PodDisruptionBudget/{observed.key.name}-repl":
        assert deleting, step.describe()
        assert not observed.instances, "the pods still need it"


def _instance(observed: Observed, name: str) -> Instance:
    return next(instance for instance in observed.instances if instance.name == name)
