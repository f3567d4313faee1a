"""Members whose server predates the column versions of the data are replaced, and get no switchover."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.facts.source import Silent
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.handover import unfit
from pgherd.plan.members.causes import pods_to_recreate
from pgherd.plan.pair.cluster_role import plan_cluster_role
from pgherd.plan.plan import Blocked
from pgherd.plan.warnings.images import image_warnings
from pgjobs.older_servers import TAG
from tests.pgherd.plan.pair.pairs import CONFIRMED, answering
from tests.pgherd.plan.worlds import LEADER, REPLICA, STANDBY_LEADER, make_cluster

PREVIOUS_IMAGE = {"postgres": "old:1"}


def with_lazy_updates(cluster: Cluster) -> Cluster:
    config = cluster.config.model_copy(update={"enable_lazy_spilo_upgrade": True})
    return replace(cluster, config=config)


@pytest.mark.parametrize(("leader", "replica", "names"), [(7, 6, ["acid-demo-1"]), (6, 5, []), (8, 7, []), (6, 7, [])])
def test_only_a_harmful_difference_ends_a_lazy_update(leader: int, replica: int, names: list[str]) -> None:
    cluster = make_cluster([LEADER.but(minor=leader), REPLICA.but(minor=replica, images=PREVIOUS_IMAGE)])
    assert list(pods_to_recreate(with_lazy_updates(cluster))) == names
    assert list(unfit(cluster.observed)) == names


def test_a_member_with_the_accepted_image_may_take_over() -> None:
    assert not unfit(make_cluster([LEADER.but(minor=7), REPLICA.but(minor=6)]).observed)


def test_a_failover_to_an_older_member_is_reported_and_ended() -> None:
    cluster = make_cluster([LEADER.but(minor=6, tags={TAG: "18.7"}, images=PREVIOUS_IMAGE), REPLICA.but(minor=7)])
    (warning,) = image_warnings(cluster.observed, cluster.context)
    assert "runs PostgreSQL 18.6 on data that 18.7 has written" in warning.message
    assert list(pods_to_recreate(with_lazy_updates(cluster))) == ["acid-demo-0"]


@pytest.mark.parametrize(("minor", "is_blocked"), [(6, True), (7, False)])
def test_an_older_standby_cluster_is_not_promoted(minor: int, is_blocked: bool) -> None:
    leader, source = STANDBY_LEADER.but(minor=minor, tags={TAG: "18.7"}), {"standby": {"standby_host": "acid-source"}}
    cluster = make_cluster([leader], was=source, dynamic={"standby_cluster": {"host": "x"}}, metadata=CONFIRMED)
    first, *_ = plan_cluster_role(answering(cluster, Silent("no route")))
    assert isinstance(first, Blocked) == is_blocked
    assert ("--force accepts the damage" in str(first)) == is_blocked
