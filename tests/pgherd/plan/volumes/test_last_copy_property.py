"""In random clusters, no plan destroys rows or gives up the last volume that would outlive its pod.

The judge knows the scenario's truth and Kubernetes' rules for claims. It uses nothing of the planner's own rule.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any

import pytest

from pgherd.plan.operations.steps import ForOperation, RebuildMember, StartRestore
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply, Delete, Step
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, SYNC, One, lines, make_cluster
from tests.support.kube.operation_objects import operation

NEWEST = (*[LEADER] * 6, LEADER.but(answers=False), LEADER.but(state="stopped"), CRASHING)
CURRENT = (REPLICA, SYNC)
STALE = (REPLICA.but(lag=2**30), REPLICA.but(state="creating replica"), CRASHING)
CHANGES: tuple[dict[str, Any], ...] = (
    *[{}] * 5,
    {"hibernated": True},
    {"volume": {"size": "6Gi"}},
    *({"numberOfInstances": count} for count in range(3)),
)
OPTIONS: tuple[dict[str, Any], ...] = (
    {},
    {"enable_pod_disruption_budget": False},
    {"persistent_volume_claim_retention_policy": {"when_scaled": "delete", "when_deleted": "delete"}},
)
OPERATIONS = (
    *[operation("Move")] * 2,
    operation("Rebuild", member="acid-demo-1"),
    operation("Restore", at="2026-03-02T10:00:00Z"),
    operation("Switchover"),
)


@dataclass
class Judge:
    """Follows the steps of a plan. Members are ordinals. Only ``newest`` is certain to have every row."""

    members: list[One]
    newest: int
    marked: set[int]
    lost: set[int] = field(default_factory=set)
    removed: set[int] = field(default_factory=set)

    def follow(self, step: Step) -> None:
        everyone = set(range(len(self.members)))
        match step:
            case ForOperation():
                self.follow(step.step)
            case Delete(kind="Pod"):
                self.lost |= {int(step.name[-1])} & self.marked
            case Delete(kind="PersistentVolumeClaim", name=name) | RebuildMember(member=name):
                self.lost.add(int(name[-1]))
            case Delete(kind="StatefulSet") if step.propagation != "Orphan":
                self.lost |= everyone
            case StartRestore(only_check=False):
                self.lost |= everyone - {int(step.member[-1])}
            case Apply(manifest={"kind": "StatefulSet", "spec": spec}):
                self.removed = everyone - set(range(spec["replicas"]))
                deletes = spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete"
                self.lost |= self.removed if deletes else self.removed & self.marked
            case Apply(manifest={"kind": "PodDisruptionBudget", "spec": {"minAvailable": 0}}):
                self.lost |= {self.newest} & self.marked  # a drain evicts it

    def verdict(self) -> str:
        safe = {ordinal for ordinal, member in enumerate(self.members) if member in CURRENT} - self.marked
        if self.newest in self.lost:
            return "the newest rows are destroyed"
        if self.newest in self.marked and safe and safe <= self.lost | self.removed:
            return "only a marked volume gets the next commits"
        return ""


def scenario(rng: Random) -> tuple[Judge, Plan]:
    count = rng.randint(1, 3)
    newest, marked = rng.randrange(count), {ordinal for ordinal in range(count) if rng.random() < 0.5}
    members = [rng.choice(NEWEST if ordinal == newest else CURRENT * 4 + STALE) for ordinal in range(count)]
    is_read = rng.random() < 0.9
    claims = [bound_claim(ordinal, marked=ordinal in marked) for ordinal in range(count) if is_read]
    was, options = {"volume": {"size": rng.choice(("5Gi", "2Gi"))}}, rng.choice(OPTIONS)
    made = make_cluster(
        [member.but(flagged=rng.random() < 0.5) for member in members],
        spec=was | rng.choice(CHANGES),
        was=was,
        options=options,
        had=rng.choice(({}, options)),
        extra=[*claims, *rng.sample(OPERATIONS, rng.randint(0, 1))],
    )
    observed = replace(
        made.observed,
        instances=tuple(replace(one, node=f"node-{one.ordinal}") for one in made.observed.instances),
        leaving={f"node-{rng.randrange(8)}": "cordoned"},
        staying=True,
        unread={} if is_read else {"PersistentVolumeClaim": "forbidden"},
    )
    return Judge(members, newest, marked), plan_cluster(replace(made, observed=observed))


@pytest.mark.parametrize("seeds", [range(200), pytest.param(range(200, 800), marks=pytest.mark.long)], ids=str)
def test_no_plan_releases_the_last_copy(seeds: range) -> None:
    seen: Counter[str] = Counter()
    for seed in seeds:
        judge, plan = scenario(Random(seed))
        for step in plan.steps:
            judge.follow(step)
        assert not judge.verdict(), (seed, judge, lines(plan))
        is_refused = any("is marked for deletion" in line for line in lines(plan))
        assert judge.marked or not is_refused, (seed, lines(plan))
        seen.update(refused=int(is_refused), released=int(bool(judge.lost & judge.marked)))
    assert min(seen["refused"], seen["released"]) >= 5, "the scenarios must reach both decisions"
