"""The zones of members reach Patroni, and the status says whether losing one would lose commits."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.desired.patroni.member_settings import member_settings_change
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.zones import zone_conditions
from tests.pgherd.plan.worlds import LEADER, REPLICA, SYNC, One, lines, make_cluster
from tests.support.kube.operation_objects import operation

VOTER = One(role="quorum_standby")
SYNCHRONOUS, QUORUM = {"synchronous_mode": True}, {"synchronous_mode": "quorum"}


def zones(letters):
    return {f"acid-demo-{ordinal}": zone for ordinal, zone in enumerate(letters) if zone != "?"}


def conditions(members, letters, **spec):
    cluster = make_cluster([LEADER, *members], spec=spec)
    return list(zone_conditions(replace(cluster.observed, zones=zones(letters)), cluster.context))


@pytest.mark.parametrize(
    ("members", "letters", "patroni", "status", "reason"),
    [
        ([SYNC, REPLICA], "aba", SYNCHRONOUS, True, "OtherZone"),
        ([SYNC, REPLICA], "aab", SYNCHRONOUS, False, "SameZone"),
        ([SYNC, REPLICA], "a?b", SYNCHRONOUS, False, "SameZone"),
        ([SYNC, SYNC], "aab", SYNCHRONOUS | {"synchronous_node_count": 2}, True, "OtherZone"),
        ([VOTER, VOTER], "aab", QUORUM, False, "SameZone"),
        ([VOTER, VOTER], "abc", QUORUM, True, "OtherZone"),
        ([VOTER, VOTER], "aab", QUORUM | {"synchronous_node_count": 2}, True, "OtherZone"),
        ([REPLICA, REPLICA], "abc", SYNCHRONOUS, False, "Asynchronous"),
        ([REPLICA, REPLICA], "abc", {}, False, "Asynchronous"),
        ([SYNC, REPLICA], "?bc", SYNCHRONOUS, None, "Unknown"),
    ],
)
def test_the_condition(members, letters, patroni, status, reason):
    (condition,) = conditions(members, letters, spreadMembers=True, patroni=patroni)
    assert (condition.status, condition.reason) == (status, reason)


def test_other_clusters_get_the_condition_only_if_they_promise_their_commits():
    assert not conditions([REPLICA], "ab")
    assert not conditions([SYNC], "aa", patroni=SYNCHRONOUS)
    (condition,) = conditions([SYNC, REPLICA], "aab", patroni=SYNCHRONOUS)
    assert condition.message.endswith("set spec.spreadMembers")


@pytest.mark.parametrize(
    ("spread", "present", "seen", "change"),
    [
        (None, "", "ab", {}),
        (True, "", "ab", {"pgherd": {"zones": zones("ab")}}),
        (True, "ab", "a?", {}),
        (True, "ab", "?c", {"pgherd": {"zones": zones("ac")}}),
        (False, "ab", "ab", {"pgherd": {"zones": None}}),
    ],
)
def test_patroni_gets_the_zones(spread, present, seen, change):
    context = replace(make_cluster([LEADER, REPLICA], spec={"spreadMembers": spread}).context, zones=zones(seen))
    dynamic = {"postgresql": {"pgherd": {"zones": zones(present)}}} if present else {}
    assert member_settings_change(context, dynamic) == change


@pytest.mark.parametrize(
    ("letters", "phase", "message"),
    [
        ("aba", "Failed", "keeps it asynchronous. To fix: switch over to acid-demo-1 first"),
        ("abc", "Pending", "acid-demo-2 cannot take over yet: it is not a synchronous standby; acid-demo-1 could"),
    ],
)
def test_a_switchover_waits_only_for_a_member_that_can_become_synchronous(letters, phase, message):
    request = operation("Switchover", to="acid-demo-2")
    spec = {"spreadMembers": True, "patroni": SYNCHRONOUS}
    cluster = make_cluster([LEADER, SYNC, REPLICA], spec=spec, extra=[request])
    cluster = replace(cluster, observed=replace(cluster.observed, zones=zones(letters)))
    (line,) = [line for line in lines(plan_cluster(cluster), "operations") if "phase" in line]
    assert phase in line
    assert message in line
