"""Of two standbys of one lost source, at most one is promoted, in every order of edits and decisions."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.key import Key
from pgherd.facts.source import Follower, Silent
from pgherd.plan.pair.right_to_write import Action, Own, decide
from pgherd.plan.planner import plan_cluster
from pgjobs.writer import SILENCE, Record, as_patch
from tests.pgherd.plan.pair.pairs import CONFIRMED, OWN, answering
from tests.pgherd.plan.worlds import STANDBY_LEADER, effects, make_cluster, seeing
from tests.support.safety.interleavings import search

EDITS = 4


class Standby(NamedTuple):
    record: Record
    is_standby: bool = True
    wants_writes: bool = False
    consent: str = ""
    patch: tuple[bool, Record] | None = None
    """What its operator has decided, and not yet applied."""


World = tuple[Standby, Standby, int]


@dataclass(frozen=True)
class Siblings:
    see_each_other: bool

    @property
    def start(self) -> World:
        return Standby(Record("b", partner="a")), Standby(Record("c", partner="a")), 0

    def steps(self, world: World) -> Iterator[tuple[str, World, bool]]:
        b, c, edits = world
        for me, other in ((b, c), (c, b)):
            for label, after, is_edit in self._moves(me, other, edits):
                pair = (after, other) if me is b else (other, after)
                yield f"{me.record.cluster} {label}", (*pair, edits + is_edit), not is_edit

    def _moves(self, me: Standby, other: Standby, edits: int) -> Iterator[tuple[str, Standby, bool]]:
        if edits < EDITS and me.is_standby:
            yield "is edited", me._replace(wants_writes=not me.wants_writes), True
            yield "gets pgherd promote", me._replace(wants_writes=True, consent=str(edits + 1)), True
        if me.patch is not None:
            yield "applies", me._replace(is_standby=me.patch[0], record=me.patch[1], patch=None), False
        elif me.is_standby:
            seen = Follower(Key("", "other"), other.record, True, other.is_standby, other.wants_writes, other.consent)
            own = Own(me.record.cluster, True, me.wants_writes, me.record, source_address="a:5432", consent=me.consent)
            for now in (1, 1 + SILENCE):
                action, record, _ = decide(own._replace(siblings=[seen] * self.see_each_other), Silent("lost"), now)
                record = record._replace(silent_since=record.silent_since and 1)  # the model has no clock
                if record != me.record:
                    yield f"decides {action.name}", me._replace(patch=(action is not Action.PROMOTE, record)), False

    def violation(self, world: World) -> str:
        return "" if world[0].is_standby or world[1].is_standby else "two writers"

    def is_goal(self, world: World) -> bool:
        """If only one of them is to write, one does."""
        both = world[:2]
        return sum(one.wants_writes for one in both) != 1 or not all(one.is_standby for one in both)


def test_no_interleaving_promotes_both() -> None:
    assert search(Siblings(see_each_other=True)).problem == ""
    assert search(Siblings(see_each_other=False)).problem.startswith("two writers")


PROMOTED = Record("c", holder="c", partner="a", rival="acid-a:5432", promoted_at=60, replaces=True)


@pytest.mark.parametrize(
    ("sibling", "cause"),
    [
        ({"record": PROMOTED, "is_standby": False}, "pgherd set acid-demo standby.standby_host=acid-c.far"),
        ({"record": Record("c", partner="a"), "wants_writes": True}, "acid-c is also to be promoted"),
        ({"record": PROMOTED._replace(replaces=False), "is_standby": False}, ""),
        ({"record": Record("c", partner="a")}, ""),
    ],
    ids=["promoted", "asks", "a fork", "follows"],
)
def test_the_wait_names_the_sibling(sibling, cause):
    was, dynamic = {"standby": {"standby_host": "acid-a"}}, {SECTION: {"host": "acid-a"}} | as_patch(Record(OWN))
    cluster = make_cluster([STANDBY_LEADER], spec={}, was=was, dynamic=dynamic, metadata=CONFIRMED)
    cluster = seeing(cluster, siblings=(Follower(Key("far", "acid-c"), **sibling),))
    made = plan_cluster(answering(cluster, Silent("no route")))
    assert ("promote the standby cluster" in effects(made)) == (not cause)
    assert [cause in one.because for one in made.blocked if one.needs_user] == [True] * bool(cause)
