"""A standby is promoted, and a primary becomes a standby, only when no committed row is lost by it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.source import SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.observe.source import Timeline
from pgherd.plan.operations.cluster_role import demote
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.worlds import LEADER, REPLICA, STANDBY_LEADER, One, effects, lines, make_cluster
from tests.support.kube.operation_objects import operation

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
def test_a_standby_is_promoted_when_its_source_no_longer_accepts_writes(source: SourceServer | Unknown) -> None:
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


def test_a_primary_becomes_the_standby_of_its_own_standby() -> None:
    """No pod is recreated, because the source's address goes to Patroni."""
    cluster = make_cluster([LEADER, REPLICA], spec=STANDBY, was={})
    plan = plan_cluster(replace(cluster, observed=replace(cluster.observed, source=FOLLOWER)))
    assert effects(plan) == ["apply StatefulSet/acid-demo", "become a standby of acid-source"]


def test_another_source_reaches_a_running_standby() -> None:
    moved = {"standby": {"standby_host": "acid-other", "standby_port": "5433"}}
    cluster = make_cluster([STANDBY_LEADER], spec=moved, was=STANDBY, dynamic=FOLLOWS)
    assert effects(plan_cluster(cluster), "configuration") == [
        "patch dynamic configuration (standby_cluster.host, standby_cluster.port)"
    ]


def forced_demotion(
    members: list[One], source: SourceServer | Unknown, status: dict[str, Any] | None = None, **around: Any
) -> list[str]:
    cluster = make_cluster(members, spec=STANDBY, was={}, extra=[operation("Demote", status=status)], **around)
    return lines(plan_cluster(replace(cluster, observed=replace(cluster.observed, source=source))), "operations")


@pytest.mark.parametrize("source", [replace(PRIMARY, same_data=False), replace(PRIMARY, competing_timeline=True)])
def test_force_does_not_demote_a_cluster_that_would_never_start_again(source: SourceServer) -> None:
    (refused,) = forced_demotion([LEADER], source)
    assert "Failed" in refused
    assert "delete this cluster with its volumes, and recreate it as a standby" in refused


@pytest.mark.parametrize(("action", "member", "spec"), [("Demote", LEADER, {}), ("Promote", STANDBY_LEADER, STANDBY)])
@pytest.mark.parametrize(("generation", "expected"), [(2, "Pending"), (1, "Failed")])
def test_a_forced_change_waits_for_the_manifest(
    action: str, member: One, spec: dict[str, Any], generation: int, expected: str
) -> None:
    """The command changes the manifest first, but the operator may see the operation first."""
    request = operation(action)
    request["spec"]["manifestGeneration"] = generation
    step = lines(plan_cluster(make_cluster([member], spec=spec, extra=[request])), "operations")[0]
    assert expected in step
    assert ("generation 2" if expected == "Pending" else "spec.standby") in step


def test_a_forced_demotion_succeeds_only_once_the_cluster_replicates() -> None:
    assert any(line.startswith("become a standby of acid-source") for line in forced_demotion([LEADER], PRIMARY))
    rewinding = STANDBY_LEADER.but(state="running")
    assert "is not replicating from its source yet" in forced_demotion([rewinding], NOT_ASKED, dynamic=FOLLOWS)[0]
    assert "Succeeded" in forced_demotion([STANDBY_LEADER], NOT_ASKED, dynamic=FOLLOWS)[0]


@pytest.mark.parametrize(
    ("source", "timeline", "outcome"),
    [(PRIMARY, 1, "is not replicating"), (PRIMARY, 2, "Succeeded"), (FOLLOWER, 1, "Succeeded")],
)
def test_a_forced_demotion_waits_for_the_rewind(source: SourceServer, timeline: int, outcome: str) -> None:
    """PostgreSQL reports `streaming` while it asks for WAL, even if the source then refuses."""
    cluster = make_cluster([LEADER], spec=STANDBY, was={}, extra=[operation("Demote")])
    (request,) = cluster.observed.operations
    (begun,) = demote(replace(cluster, observed=replace(cluster.observed, source=source)), request).steps
    status = {"phase": "Running", "steps": [{"name": begun.name, "before": begun.before}]}
    assert outcome in forced_demotion([STANDBY_LEADER.but(timeline=timeline)], NOT_ASKED, status, dynamic=FOLLOWS)[0]


@pytest.mark.parametrize(
    ("source", "own", "descends"),
    [
        (Timeline(2, ((1, "0/A"),)), Timeline(1, ()), True),
        (Timeline(4, ((1, "0/A"), (2, "0/B"), (3, "0/C"))), Timeline(2, ((1, "0/A"),)), True),
        (Timeline(1, ()), Timeline(2, ((1, "0/A"),)), False),
        (Timeline(2, ((1, "0/A"),)), Timeline(2, ((1, "0/A"),)), False),
        (Timeline(3, ((1, "0/A"), (2, "0/C"))), Timeline(2, ((1, "0/B"),)), False),
    ],
)
def test_timelines_are_compared_by_their_history(source: Timeline, own: Timeline, descends: bool) -> None:
    assert source.descends_from(own) is descends
