"""A standby is promoted, and a primary becomes a standby, only when no committed row is lost by it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.source import SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.plan.planner import plan_cluster
from plan.worlds import LEADER, REPLICA, STANDBY_LEADER, One, effects, lines, make_cluster

CONCERN = "role of the cluster"
STANDBY = {"standby": {"standby_host": "acid-source"}}
FOLLOWS = {SECTION: {"host": "acid-source", "create_replica_methods": ["basebackup_fast_xlog"]}}
PRIMARY = SourceServer(accepts_writes=True, same_data=True, ahead=0)
FOLLOWER = SourceServer(accepts_writes=False, same_data=True, ahead=0)


def planned(members: list[One], source: SourceServer | Unknown, **around: Any) -> list[str]:
    cluster = make_cluster(members, **around)
    observed = replace(cluster.observed, source=source)
    return lines(plan_cluster(replace(cluster, observed=observed)), CONCERN)


@pytest.mark.parametrize(
    ("source", "told"),
    [
        (PRIMARY, "acid-source accepts writes, so the clusters would diverge"),
        (replace(FOLLOWER, ahead=24), "24 bytes of WAL have not arrived from acid-source"),
        (Unknown("no route"), "acid-source still sends WAL and may still accept writes (no route)"),
    ],
)
def test_a_standby_whose_source_still_runs_stays_a_standby(source: SourceServer | Unknown, told: str) -> None:
    (held,) = planned([STANDBY_LEADER], source, spec={}, was=STANDBY, dynamic=FOLLOWS)
    assert held.startswith(f"the promotion is held back: {told}")


@pytest.mark.parametrize("source", [FOLLOWER, Unknown("no route")])
def test_a_standby_is_promoted_when_its_source_is_out_of_the_way(source: SourceServer | Unknown) -> None:
    silent = STANDBY_LEADER.but(state="running")
    assert planned([silent], source, spec={}, was=STANDBY, dynamic=FOLLOWS) == [
        "promote the standby cluster (spec.standby was removed from the manifest)",
        "wait (the role of the cluster changes)",
    ]


def test_a_standby_that_does_not_answer_in_time_is_not_promoted() -> None:
    """It may still get WAL from a source that the operator cannot reach."""
    cluster = make_cluster([STANDBY_LEADER], spec={}, was=STANDBY, dynamic=FOLLOWS)
    (leader,) = cluster.observed.instances
    observed = replace(cluster.observed, source=Unknown("no route"), instances=(replace(leader, status=None),))
    (held,) = lines(plan_cluster(replace(cluster, observed=observed)), CONCERN)
    assert held == "the promotion is held back: acid-demo-0 does not say whether acid-source still sends WAL"


def test_a_manually_demoted_cluster_stays_a_standby() -> None:
    """It was set by hand or by variables: no manifest had the section."""
    assert planned([STANDBY_LEADER], FOLLOWER, dynamic=FOLLOWS) == []


@pytest.mark.parametrize(
    ("source", "told"),
    [
        (NOT_ASKED, "cannot verify that acid-source replicates from this cluster"),
        (PRIMARY, "acid-source also accepts writes, so this cluster's writes since they diverged would be lost"),
        (replace(FOLLOWER, same_data=False), "acid-source has the data of another cluster"),
        (replace(FOLLOWER, ahead=-(1 << 30)), "acid-source is 1073741824 bytes of WAL behind"),
    ],
)
def test_a_primary_keeps_its_writes_while_the_source_lacks_some(source: SourceServer | Unknown, told: str) -> None:
    (held,) = planned([LEADER, REPLICA], source, spec=STANDBY, was={})
    assert held.startswith(f"following acid-source is held back: {told}")


def test_a_primary_follows_who_follows_it() -> None:
    """No pod is recreated for it: where the source is reaches Patroni."""
    cluster = make_cluster([LEADER, REPLICA], spec=STANDBY, was={})
    plan = plan_cluster(replace(cluster, observed=replace(cluster.observed, source=FOLLOWER)))
    assert effects(plan) == ["apply StatefulSet/acid-demo", "become a standby of acid-source"]


def test_another_source_reaches_a_running_standby() -> None:
    moved = {"standby": {"standby_host": "acid-other", "standby_port": "5433"}}
    cluster = make_cluster([STANDBY_LEADER], spec=moved, was=STANDBY, dynamic=FOLLOWS)
    assert effects(plan_cluster(cluster), "configuration") == [
        "patch dynamic configuration (standby_cluster.host, standby_cluster.port)"
    ]
