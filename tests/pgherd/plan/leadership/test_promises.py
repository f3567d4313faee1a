"""What a command's question has promised is a precondition of the rollback, the failover or the promotion."""

from __future__ import annotations

import json

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.source import Silent
from pgherd.plan.operations.steps import ForOperation, TakeOver
from pgherd.plan.planner import plan_cluster
from pgjobs.cutover import RollbackArguments
from tests.pgherd.plan.pair.pairs import answering
from tests.pgherd.plan.upgrades import ONE, SPEC, WAS, ZERO, says
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, STANDBY_LEADER, lines, make_cluster, plan
from tests.support.kube.operation_objects import operation


def planned(members, request, **around):
    made = lines(plan(members, extra=[request], **around), "operations")
    return [line for line in made if not line.startswith("wait")]


def begun(name, **before):
    step = {"name": name, "state": "Running", "startTime": "2026-03-02T11:59:50Z", "before": before}
    return {"phase": "Running", "startTime": step["startTime"], "steps": [step]}


def keeps(member, state):
    previous = json.dumps({"version": "17", "identifier": "7", "state": state})
    return member.but(version="18", annotations={**member.annotations, "pgherd.io/former-data": previous})


def rollback(members, **arguments):
    return planned(members, operation("Revert", **arguments), spec=SPEC, was=WAS)


@pytest.mark.parametrize("state", ["follows", "catches up", "a table has changed", ""])
@pytest.mark.parametrize(("keeper", "other"), [(LEADER, REPLICA), (REPLICA, LEADER), (REPLICA, REPLICA)])
def test_a_lossless_rollback_keeps_every_row_or_changes_nothing(state, keeper, other):
    status, *steps = rollback([keeps(keeper, state), other.but(version="18")], lossless="true", identifier="7")
    if keeper is LEADER and state == "follows":
        assert "with every row" in steps[-1]
    else:
        assert steps == []
        assert ("Pending" if state in ("follows", "catches up") else "the rollback would lose writes") in status


@pytest.mark.parametrize("arguments", [{}, {"lossless": "false"}])
def test_another_rollback_may_lose_writes(arguments):
    assert "return to the data of PostgreSQL 17" in rollback([keeps(LEADER, "a table has changed")], **arguments)[-1]


@pytest.mark.parametrize(
    ("arguments", "undo"),
    [({}, "any"), ({"lossless": "true"}, ""), ({"lossless": "true", "undo": "changes-1"}, "changes-1")],
)
def test_a_lossless_rollback_undoes_only_the_named_changes_of_the_schema(arguments, undo):
    members = [keeps(LEADER, "follows"), REPLICA.but(version="18")]
    made = plan(members, extra=[operation("Revert", **arguments)], spec=SPEC, was=WAS)
    steps = (one.step for section in made.sections for one in section.steps if isinstance(one, ForOperation))
    (request,) = (step.request for step in steps if isinstance(step, TakeOver))
    assert request.arguments_as(RollbackArguments).undo == undo


def test_a_rollback_fails_if_the_replication_ends_just_before_its_job():
    """The pod then finds nothing to do, and reports that as a success."""
    member = keeps(says(LEADER, "done", "already on PostgreSQL 18", "wish"), "a table has changed")
    status = begun("the former data lead", member=ZERO, version="17", identifier="7", follow="true")
    (refused,) = rollback([member], status=status)
    assert "the rollback would lose writes" in refused


def test_a_second_rollback_does_not_undo_the_first():
    (refused,) = rollback([keeps(LEADER, "")], identifier="6")
    assert "the previous data has been replaced" in refused


def at(member, position):
    return member.but(position=position, annotations={"status": json.dumps({"xlog_location": position})})


def test_a_failover_loses_no_more_than_the_user_has_accepted():
    members = [at(CRASHING, 3000), at(REPLICA, 1000)]
    for arguments in ({}, {"maxLag": "2000"}):
        assert f"fail over to {ONE}" in planned(members, operation("Failover", to=ONE, **arguments))[-1]
    (refused,) = planned(members, operation("Failover", to=ONE, maxLag="0"))
    assert f"Failed on PostgresOperation/wish ({ONE} is 2000 bytes of WAL behind {ZERO}" in refused
    (refused,) = planned(members, operation("Failover", to=ONE, maxLag="1MB"))
    assert "arguments.maxLag must be a number of bytes" in refused
    repeated = operation("Failover", to=ONE, maxLag="0", status=begun("hand over", leader="", candidate=ONE))
    assert "fail over to" not in str(planned(members, repeated))


@pytest.mark.parametrize("requests", [[], [operation("Promote")]], ids=["checked", "forced"])
@pytest.mark.parametrize(("promise", "promotes"), [("1 1000", True), ("1 1001", False), ("0 1001", True), ("x", True)])
def test_a_promotion_needs_the_data_that_the_user_has_seen(requests, promise, promotes):
    cluster = make_cluster(
        [STANDBY_LEADER.but(state="running", position=1000)],
        was={"standby": {"standby_host": "acid-source"}},
        dynamic={SECTION: {"host": "acid-source"}},
        metadata={"annotations": {"pgherd.io/promotion-needs": promise, "pgherd.io/source-is-gone": "now"}},
        extra=requests,
    )
    told = str(lines(plan_cluster(answering(cluster, Silent("no route"))), "operations", "role of the cluster"))
    assert ("promote the standby cluster" in told) is promotes
    assert ("has less data" in told) is not promotes
