"""A stopped primary with ``spec.standby`` starts only to hand over to its standby."""

from __future__ import annotations

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.patroni_state import NO_CONFIGURATION, PatroniState
from pgherd.facts.source import Follower, Promotion, SourceCluster
from pgherd.plan.planner import plan_cluster
from pgherd.plan.volumes.start_order import START
from tests.pgherd.plan.worlds import effects, make_cluster, seeing

pytestmark = pytest.mark.parametrize("stopped", [{"hibernated": True}, {"numberOfInstances": 0}])

WRITABLE = {"ttl": 30}


def named(promotion):
    return Follower("acid-b", "b", promotion)


def other(promotion):
    return Follower("acid-c", "c", promotion)


def waking(stopped, stored, followers):
    spec = {"numberOfInstances": 1, "standby": {"standby_host": "acid-b"}}
    cluster = make_cluster([], spec=spec, was=spec | stopped)
    state, source = PatroniState(configuration=stored), SourceCluster(uid="b")
    return plan_cluster(seeing(cluster, patroni_state=state, source_cluster=source, followers=followers))


@pytest.mark.parametrize(
    ("stored", "followers"),
    [
        pytest.param(WRITABLE, (named(Promotion.HELD), other(Promotion.HELD)), id="its standbys wait for it"),
        pytest.param({SECTION: {"host": "acid-b"}}, (), id="it stopped as a standby"),
        pytest.param(NO_CONFIGURATION, (), id="it has never started"),
    ],
)
def test_it_starts(stopped, stored, followers):
    made = waking(stopped, stored, followers)
    assert effects(made, "pods")
    assert not [one for one in made.blocked if one.what == START]


@pytest.mark.parametrize(
    ("followers", "cause", "is_final"),
    [
        ((), "despite spec.standby. To fix: if another cluster", True),
        ((other(Promotion.HELD),), "despite spec.standby. To fix: if another cluster", True),
        ((named(Promotion.DONE),), "and acid-b was promoted. To fix: if acid-b has every row", True),
        ((named(Promotion.HELD), other(Promotion.DONE)), "and acid-c was promoted", True),
        ((named(Promotion.POSSIBLE),), "acid-b is to be promoted", False),
        ((named(Promotion.HELD), other(Promotion.POSSIBLE)), "acid-c is to be promoted", False),
    ],
)
def test_it_does_not_start_as_a_second_writer(stopped, followers, cause, is_final):
    made = waking(stopped, WRITABLE, followers)
    (held,) = (one for one in made.blocked if one.what == START)
    assert not effects(made, "pods")
    assert cause in held.because
    assert (held.alarm, held.seconds is None) == (is_final, is_final)


def test_it_stays_stopped_without_its_statefulset(stopped):
    spec = {"numberOfInstances": 1, "standby": {"standby_host": "acid-b"}}
    cluster = make_cluster([], spec=spec, was=spec | stopped)
    children = {**cluster.observed.children, "StatefulSet": {}}
    made = plan_cluster(seeing(cluster, children=children, patroni_state=PatroniState(configuration=WRITABLE)))
    assert not effects(made, "pods")
    assert any(one.what == START and one.alarm for one in made.blocked)


@pytest.mark.parametrize("is_stopping", [True, False])
def test_a_writable_cluster_waits_while_its_promoted_standby_stops(stopped, is_stopping):
    spec = {"numberOfInstances": 1}
    cluster = make_cluster([], spec=spec, was=spec | stopped)
    followers = (Follower("acid-b", "b", Promotion.DONE, is_stopping),)
    made = plan_cluster(seeing(cluster, patroni_state=PatroniState(configuration=WRITABLE), followers=followers))
    assert bool(effects(made, "pods")) != is_stopping
    assert any("until its hibernation is complete" in one.because for one in made.blocked) == is_stopping
