"""A standby is not promoted while the volumes of its hibernated source have WAL that it lacks."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.key import Key
from pgherd.facts.patroni_state import LeaderPosition
from pgherd.facts.source import Silent, SourceCluster
from pgherd.plan.planner import plan_cluster
from pgjobs.writer import Record, as_patch
from tests.pgherd.plan.leadership.pairs import CONFIRMED, OWN, answering
from tests.pgherd.plan.worlds import STANDBY_LEADER, effects, make_cluster

PROMOTE = "promote the standby cluster"


def promotion(position, service="acid-source"):
    dynamic = {SECTION: {"host": "acid-source"}} | as_patch(Record(OWN, asks=True))
    was = {"standby": {"standby_host": "acid-source"}}
    cluster = make_cluster([STANDBY_LEADER.but(position=1000)], spec={}, was=was, dynamic=dynamic, metadata=CONFIRMED)
    source = SourceCluster(name=service, key=Key("far", "acid-source"), hibernated_at=position)
    cluster = replace(cluster, observed=replace(cluster.observed, source_cluster=source))
    return plan_cluster(answering(cluster, Silent("no route")))


@pytest.mark.parametrize("position", [None, LeaderPosition(1000, is_end=True), LeaderPosition(999)])
def test_a_standby_that_has_all_known_wal_is_promoted(position):
    assert PROMOTE in effects(promotion(position))


@pytest.mark.parametrize("is_end", [False, True])
def test_a_standby_that_lacks_wal_waits_for_the_user(is_end):
    made = promotion(LeaderPosition(1001, is_end))
    assert PROMOTE not in effects(made)
    (held,) = (one for one in made.blocked if one.what == "the promotion")
    assert held.needs_user
    assert held.because == (
        "acid-source was hibernated with WAL up to 0/3E9, which acid-demo-0 has not received. To fix: "
        "pgherd wake acid-source -n far, wait until acid-demo streams from its primary, hibernate acid-source again, "
        "and run pgherd promote acid-demo; with --force, that command accepts the loss"
    )


def test_a_source_that_has_not_recorded_its_end_holds_the_promotion_back():
    """It crashed, or could not reach etcd. Its last position is then older than its last commits."""
    (held,) = (one for one in promotion(LeaderPosition(999, lacks_end=True)).blocked if one.what == "the promotion")
    assert held.needs_user
    assert "has not recorded where its commits end, so acid-demo-0 may lack some. To fix: pgherd wake" in held.because


def test_a_standby_of_the_replicas_is_told_to_follow_the_primary():
    made = promotion(LeaderPosition(1001), service="acid-source-repl.far")
    assert any("and pgherd set acid-demo standby.standby_host=acid-source.far," in one.because for one in made.blocked)
