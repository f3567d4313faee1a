"""No sequence of failovers, scaling, hibernations, deletions and recreations starts a volume that lacks rows.

The planner is real, and so are those of the releases, which take turns with it. Kubernetes and Patroni are a model of
the worst case: the leader commits after each replica has stopped, and any member that is started may win the election.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from random import Random
from typing import Any

import pytest

from tests.pgherd.plan.volume_passes import RELEASES, Planner, plan_pass, released_planner

CHECKOUT, FIRST_RELEASE, LAST_RELEASE = "checkout", *RELEASES
LED = "pgherd.io/led"
EVENTS = ("failover", "failover", "scale", "upgrade", "hibernate", "delete", "delete", "hibernate and delete")
PASSES = 40


@dataclass
class Story:
    """One cluster. ``rows`` has the last commit on each volume, and ``claims`` the annotations.

    ``stopped_by`` is the operator that stopped the last leader, if that operator promises to keep every row.
    """

    random: Random
    planners: Mapping[str, Planner]
    spec: dict[str, Any]
    rows: dict[int, int] = field(default_factory=lambda: {0: 1})
    claims: dict[int, dict[str, str]] = field(default_factory=lambda: {0: {}})
    committed: int = 1
    pods: set[int] = field(default_factory=lambda: {0})
    lagging: set[int] = field(default_factory=set)
    leader: int | None = 0
    timeline: int = 1
    replicas: int | None = 1
    has_state: bool = True
    deleted: bool = False
    stopped_by: str = ""
    log: list[str] = field(default_factory=list)

    def happen(self, event: str) -> None:
        self.log.append(event)
        if event == "failover":
            self.fail_over()
        elif event == "upgrade":
            self.timeline = 1
        elif event == "scale":
            self.spec["numberOfInstances"] = self.random.choice((0, 1, 2, 3, 3))
            self.settle()
        if "hibernate" in event:
            self.spec["hibernated"] = True
            self.settle()
        if "delete" in event:
            self.delete()
        if event not in ("failover", "upgrade"):
            is_scaled = event == "scale" and self.spec["numberOfInstances"]
            self.spec |= {"hibernated": False} | ({} if is_scaled else {"numberOfInstances": self.random.randint(1, 3)})
            self.settle()

    def fail_over(self) -> None:
        if self.leader is not None and (others := sorted(self.pods - {self.leader})):
            self.promote(self.random.choice(others))

    def promote(self, member: int) -> None:
        self.leader, self.timeline, self.rows[member] = member, self.timeline + 1, self.committed
        self.has_state, self.stopped_by = True, ""
        self.lagging.discard(member)

    def delete(self) -> None:
        self.deleted, self.lagging = True, {0} if self.leader and self.random.random() < 0.5 else set()
        for _ in range(PASSES):
            if not self.pods:
                self.deleted, self.lagging, self.has_state, self.replicas = False, set(), False, None
                return
            if self.random.random() < 0.2:
                self.fail_over()
            self.one_pass()
        raise AssertionError("the deletion does not end")

    def settle(self) -> None:
        """Run passes until one plans nothing. Members have time to start together before one of them is elected."""
        for _ in range(PASSES):
            # The first release waits forever for a synchronous standby that it is about to remove.
            if self.one_pass() or self.one_pass(CHECKOUT):
                continue
            if self.leader is not None or not self.pods:
                assert len(self.pods) == (0 if self.spec["hibernated"] else self.spec["numberOfInstances"])
                return
            self.elect()
        raise AssertionError("the cluster does not settle")

    def elect(self) -> None:
        with_data = [member for member in sorted(self.pods) if self.rows[member]]
        assert self.has_state or len(with_data) == len(self.pods), "an empty member may bootstrap"
        winner = min(with_data, key=self.rows.__getitem__)
        assert not self.stopped_by or self.rows[winner] == self.committed, f"member {winner} may lead without all rows"
        self.committed = self.rows[winner]
        self.rows = {member: min(rows, self.committed) for member, rows in self.rows.items()}
        self.promote(winner)

    def one_pass(self, operator: str = "") -> bool:
        """Run a pass, by default of a random operator. It may crash after any step. Return True if it had steps."""
        operator, question = operator or self.random.choice(list(self.planners)), self.question()
        answer = json.loads(self.planners[operator](question))
        self.log.append(f"{operator}: {self.claims} leader {self.leader} pods {self.pods}: {answer}")
        if not self.pods and LAST_RELEASE in self.planners:
            now, before = (json.loads(self.planners[one](question)) for one in (CHECKOUT, LAST_RELEASE))
            assert (now["effects"], bool(now["refusal"])) == (before["effects"], bool(before["refusal"]))
        if answer["refusal"]:
            self.decide(operator, answer["refusal"])
        effects = answer["effects"]
        for effect in effects[: self.random.randint(0, len(effects))] if self.random.random() < 0.2 else effects:
            self.take_effect(operator, *effect)
        return bool(effects or answer["refusal"])

    def decide(self, operator: str, refusal: str) -> None:
        """Follow the advice. If a release was involved, it may name an older volume, so the user checks."""
        named = int(re.findall(r"copy of pgdata-acid-demo-(\d)", refusal)[0])
        if operator == self.stopped_by == CHECKOUT and len(self.planners) == 1:
            assert self.rows[0] < self.rows[named] == self.committed, "the advice loses rows, or is needless"
        self.rows[0], self.spec["numberOfInstances"] = max(self.rows.values()), 1
        for member in re.findall(r"pgdata-acid-demo-(\d)", refusal.partition(LED)[2]):
            del self.claims[int(member)][LED]

    def take_effect(self, operator: str, effect: str, number: Any, annotations: Any = None) -> None:
        if self.leader is not None:
            self.committed += 1
            self.rows |= dict.fromkeys(self.pods - self.lagging, self.committed)
        if effect == "annotate":
            self.claims[number] = {key: text for key, text in (self.claims[number] | annotations).items() if text}
        elif effect == "promote":
            self.promote(number)
        elif effect == "stop":
            # With member 0 as the leader, the first release lets all members start together.
            self.stop({number}, "" if operator == FIRST_RELEASE else operator)
        else:
            self.replicas = number
            if number is not None:
                self.stop(self.pods - {*range(number)}, operator if self.spec["hibernated"] else "")
                for member in range(number):
                    self.pods.add(member)
                    self.claims.setdefault(member, {})
                    self.rows.setdefault(member, 0)

    def stop(self, members: set[int], stopped_by: str) -> None:
        self.pods -= members
        if self.leader is not None:
            self.committed += 1
            self.rows[self.leader] = self.committed
        if self.leader in members:
            self.leader, self.stopped_by = None, stopped_by

    def question(self) -> str:
        members = [self.member(ordinal) for ordinal in range(max(self.pods, default=-1) + 1)]
        facts = {name: getattr(self, name) for name in ("spec", "claims", "replicas", "has_state", "deleted")}
        return json.dumps({**facts, "members": members}, sort_keys=True)

    def member(self, ordinal: int) -> dict[str, Any]:
        if ordinal not in self.pods or self.leader is None:
            return {"role": "", "pod": "starting" if ordinal in self.pods else "absent"}
        if ordinal == self.leader:
            return {"role": "leader", "state": "running", "timeline": self.timeline}
        is_synchronous = self.spec["patroni"]["synchronous_mode"] and ordinal == max(self.pods - {self.leader})
        role = "sync_standby" if is_synchronous else "replica"
        return {"role": role, "timeline": self.timeline, "lag": 10**9 if ordinal in self.lagging else 0}


def tell(seed: int, planners: Mapping[str, Planner], events: int) -> None:
    random = Random(seed)
    patroni = {"synchronous_mode": seed % 3 == 0}
    spec = {"numberOfInstances": 3 if seed % 2 else 1, "hibernated": False, "patroni": patroni}
    story = Story(random, planners, spec)
    try:
        story.settle()
        for _ in range(events):
            story.happen(random.choice(EVENTS))
    except AssertionError as error:
        error.add_note("\n".join((f"seed {seed}", *story.log[-40:])))
        raise


@pytest.mark.parametrize("seed", range(6))
def test_the_newest_volume_starts_first(seed: int) -> None:
    tell(seed, {CHECKOUT: plan_pass}, events=12)


@pytest.mark.long
def test_the_newest_volume_starts_first_in_many_stories() -> None:
    for seed in range(6, 30):
        tell(seed, {CHECKOUT: plan_pass}, events=12)


@pytest.mark.long
def test_the_releases_and_this_checkout_understand_each_others_marks(tmp_path: Path) -> None:
    with ExitStack() as stack:
        released = {commit: stack.enter_context(released_planner(commit, tmp_path / commit)) for commit in RELEASES}
        for seed in range(30):
            tell(seed, {CHECKOUT: plan_pass, **released}, events=12)
