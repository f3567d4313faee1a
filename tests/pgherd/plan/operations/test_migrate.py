"""A ``Migrate`` operation follows its guard, holds back restarts, and always cleans up. It is noon (``NOW``)."""

from __future__ import annotations

import json

import pytest

from pgherd.forecast.forecast import forecast
from tests.pgherd.plan.upgrades import ZERO, begun
from tests.pgherd.plan.worlds import LEADER, REPLICA, lines, make_cluster, plan
from tests.support.kube.operation_objects import operation


def reporting(member, phase, at="11:59:55", **result):
    report = {"id": "wish/uid-of-wish", "goal": "switch", "phase": phase, "message": "said", "result": result}
    return member.but(annotations={"pgherd.io/migrate": json.dumps(report | {"at": f"2026-03-02T{at}Z"})})


def planned(members, status=None, section="operations", **around):
    made = plan(members, extra=[operation("Migrate", status=status, database="shop")], **around)
    return " ".join(lines(made, section))


def test_it_begins_once_no_pod_is_stopping():
    assert f"Running on PostgresOperation/wish (the guard starts in {ZERO})" in planned([LEADER, REPLICA])
    assert "waits until acid-demo-1 has stopped" in planned([LEADER, REPLICA.but(pod="terminating")])


def test_a_rolling_update_waits_while_it_runs():
    members = [reporting(LEADER, "start").but(flagged=True), REPLICA.but(flagged=True)]
    assert lines(plan(members), "rolling update")
    assert not planned(members, begun("guard"), "rolling update")


def test_each_cancellation_is_recorded_before_the_end():
    leader = reporting(LEADER, "done", stalls=["first", "second"])
    assert "Running on PostgresOperation/wish (second)" in planned([leader, REPLICA], begun("guard", "cancellation 1"))


@pytest.mark.parametrize(
    ("members", "phase", "message"),
    [
        ([reporting(LEADER, "done"), REPLICA], "Succeeded", "said"),
        ([reporting(LEADER, "failed"), REPLICA], "Failed", "said"),
        ([reporting(LEADER, "start", "11:59:00"), REPLICA], "Failed", "its guard is gone"),
        ([reporting(REPLICA, "start"), LEADER], "Failed", f"{ZERO} is no longer the primary"),
    ],
)
def test_it_cleans_up_however_it_ends(members, phase, message):
    steps = planned(members, begun("guard"))
    assert steps.startswith(f"end the migration of shop: {message}")
    assert f"set the phase to {phase}" in steps


def test_it_fails_if_no_guard_reports():
    assert "no guard has reported" in planned([LEADER, REPLICA], begun("guard", since="11:58:00"))
    assert "Failed" not in planned([LEADER, REPLICA], begun("guard"))


@pytest.mark.parametrize(("at", "end"), [("11:59:55", "once its command has finished"), ("11:59:00", "guard is gone")])
def test_the_forecast_stops_only_a_migration_whose_guard_is_silent(at, end):
    running = operation("Migrate", status=begun("guard"), database="shop")
    cluster = make_cluster([reporting(LEADER, "start", at), REPLICA], extra=[running])
    steps = forecast(cluster.observed, cluster.config, cluster.now).steps
    assert end in " ".join(one.step.describe() for one in steps)
