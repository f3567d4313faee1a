"""No sequence of failovers, scaling, hibernations, deletions and recreations starts a volume that lacks rows.

The planner is real. Kubernetes and Patroni are a model of the worst case: the leader commits after each replica has
stopped, and any member that is started may win the election.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from random import Random
from typing import Any

import pytest

from tests.pgherd.plan.volume_passes import plan_pass

LED = "pgherd.io/led"
EVENTS = ("failover", "failover", "scale", "upgrade", "hibernate", "delete", "delete", "hibernate and delete")
PASSES = 40


@dataclass
class Story:
    """One cluster. ``rows`` has the last commit on each volume, and ``claims`` the annotations.

    ``is_promised`` is true if the last leader was stopped in a way that promises to keep every row.
    """

    random: Random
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
    is_promised: bool = False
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
        self.has_state, self.is_promised = True, False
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
            if self.one_pass():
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
        assert not self.is_promised or self.rows[winner] == self.committed, f"member {winner} may lead without all rows"
        self.committed = self.rows[winner]
        self.rows = {member: min(rows, self.committed) for member, rows in self.rows.items()}
        self.promote(winner)

    def one_pass(self) -> bool:
        """Run a pass. It may crash after any step. Return True if it had steps."""
        answer = json.loads(plan_pass(self.question()))
        self.log.append(f"{self.claims} leader {self.leader} pods {self.pods}: {answer}")
        if answer["refusal"]:
            self.decide(answer["refusal"])
        effects = answer["effects"]
        for effect in effects[: self.random.randint(0, len(effects))] if self.random.random() < 0.2 else effects:
            self.take_effect(*effect)
        return bool(effects or answer["refusal"])

    def decide(self, refusal: str) -> None:
        """Follow the advice."""
        named = int(re.findall(r"copy of pgdata-acid-demo-(\d)", refusal)[0])
        if self.is_promised:
            assert self.rows[0] < self.rows[named] == self.committed, "the advice loses rows, or is needless"
        self.rows[0], self.spec["numberOfInstances"] = max(self.rows.values()), 1
        for member in re.findall(r"pgdata-acid-demo-(\d)", refusal.partition(LED)[2]):
            del self.claims[int(member)][LED]

    def take_effect(self, effect: str, number: Any, annotations: Any = None) -> None:
        if self.leader is not None:
            self.committed += 1
            self.rows |= dict.fromkeys(self.pods - self.lagging, self.committed)
        if effect == "annotate":
            self.claims[number] = {key: text for key, text in (self.claims[number] | annotations).items() if text}
        elif effect == "promote":
            self.promote(number)
        elif effect == "stop":
            self.stop({number}, is_promised=True)
        else:
            self.replicas = number
            if number is not None:
                self.stop(self.pods - {*range(number)}, is_promised=self.spec["hibernated"])
                for member in range(number):
                    self.pods.add(member)
                    self.claims.setdefault(member, {})
                    self.rows.setdefault(member, 0)

    def stop(self, members: set[int], *, is_promised: bool) -> None:
        self.pods -= members
        if self.leader is not None:
            self.committed += 1
            self.rows[self.leader] = self.committed
        if self.leader in members:
            self.leader, self.is_promised = None, is_promised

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


def tell(seed: int, events: int) -> None:
    random = Random(seed)
    patroni = {"synchronous_mode": seed % 3 == 0}
    spec = {"numberOfInstances": 3 if seed % 2 else 1, "hibernated": False, "patroni": patroni}
    story = Story(random, spec)
    try:
        story.settle()
        for _ in range(events):
            story.happen(random.choice(EVENTS))
    except AssertionError as error:
        error.add_note("\n".join((f"seed {seed}", *story.log[-40:])))
        raise


@pytest.mark.parametrize("seed", range(6))
def test_the_newest_volume_starts_first(seed: int) -> None:
    tell(seed, events=12)


@pytest.mark.long
def test_the_newest_volume_starts_first_in_many_stories() -> None:
    for seed in range(6, 30):
        tell(seed, events=12)
