"""A rebuild repairs a replica with or without its Patroni, and each of its waits has an end or a cure."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from pgherd.forecast.forecast import forecast
from pgherd.plan.planner import plan_cluster
from pgjobs.keys import PREVIOUS_DATA
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.operation_lines import running, told, write
from tests.pgherd.plan.worlds import ABSENT, CRASHING, LEADER, NOW, REPLICA, STARTING, One, lines, make_cluster, seeing
from tests.support.kube.operation_objects import operation

ZERO, ONE = "acid-demo-0", "acid-demo-1"
REASON = "(requested by PostgresOperation wish)"
REPLACES = [f"delete PersistentVolumeClaim/pgdata-{ONE} {REASON}", f"recreate Pod/{ONE} {REASON}"]
CLAIMS = [bound_claim(0), bound_claim(1, uid="old")]
COPIES = running("copy", "11:59:00", started=REPLICA.postmaster)
GETS_VOLUME = running("new volume", started="", pod="previous", claims="old")


def request(status: dict[str, Any] | None = None) -> dict[str, Any]:
    return operation("Rebuild", member=ONE, status=status)


def test_a_rebuild_needs_a_healthy_leader_and_never_takes_the_leader() -> None:
    assert told([LEADER, REPLICA], operation("Rebuild", member=ONE)) == [
        write("Running", f"{ONE} copies the data of {ZERO}"),
        f"reinitialize {ONE} (requested by PostgresOperation wish)",
    ]
    assert told([LEADER, REPLICA], operation("Rebuild", member=ZERO)) == [
        write("Failed", f"{ZERO} is the leader; request a Switchover first")
    ]
    assert told([REPLICA, REPLICA], operation("Rebuild", member=ONE)) == [
        write(
            "Pending", "there is no healthy leader to copy from. If none returns, pgherd status acid-demo names the fix"
        )
    ]


@pytest.mark.parametrize(("began", "requests"), [("11:59:58", 0), ("11:59:00", 1)])
def test_a_rebuild_is_requested_again_only_if_the_member_shows_no_reaction(began: str, requests: int) -> None:
    rebuild = operation("Rebuild", member=ONE, status=running("copy", began, started=REPLICA.postmaster))
    steps = told([LEADER, REPLICA], rebuild)
    assert steps.count(f"reinitialize {ONE} (requested by PostgresOperation wish)") == requests


def test_a_rebuild_ends_when_postgresql_has_restarted_and_streams() -> None:
    request = operation("Rebuild", member=ONE, status=running("copy", started=REPLICA.postmaster, leader=ZERO))
    copying = REPLICA.but(state="creating replica")
    assert told([LEADER, copying], request) == [write("Running", f"{ONE} copies the data: creating replica")]
    back = REPLICA.but(postmaster="2026-03-02 11:59:55+00:00")
    assert told([LEADER, back], request) == [write("Succeeded", f"{ONE} has a new copy and follows the leader")]


@pytest.mark.parametrize("status", [None, COPIES], ids=["before", "during the copy"])
def test_a_replica_in_a_crash_loop_gets_a_new_volume(status: dict[str, Any] | None) -> None:
    assert told([LEADER, CRASHING], request(status), *CLAIMS) == [
        write("Running", f"{ONE} is in a crash loop, so it gets a new volume"),
        *REPLACES,
    ]


@pytest.mark.parametrize("status", [None, COPIES], ids=["before", "during the copy"])
@pytest.mark.parametrize(("seconds", "steps"), [(10.0, []), (60.0, REPLACES)])
def test_a_silent_patroni_is_not_asked(status: dict[str, Any] | None, seconds: float, steps: list[str]) -> None:
    cluster = make_cluster([LEADER, REPLICA.but(answers=False)], extra=[request(status), *CLAIMS])
    leader, replica = cluster.observed.instances
    made = plan_cluster(seeing(cluster, instances=(leader, replace(replica, silent_for=seconds))))
    assert lines(made, "operations")[1:-1] == steps


@pytest.mark.parametrize("status", [None, COPIES], ids=["before", "during the copy"])
@pytest.mark.parametrize("members", [[REPLICA, CRASHING], [LEADER.but(answers=False), CRASHING], [LEADER, STARTING]])
def test_the_volume_stays_without_a_leader_or_a_crash(status: dict[str, Any] | None, members: list[One]) -> None:
    (only,) = told(members, request(status), *CLAIMS)
    assert "pgherd status acid-demo" in only or f"describe pod {ONE}" in only


@pytest.mark.parametrize(("status", "phase"), [(None, "Pending"), (COPIES, "Failed")])
def test_a_rebuild_does_not_block_the_cure_that_it_names(status: dict[str, Any] | None, phase: str) -> None:
    keeper = CRASHING.but(annotations={PREVIOUS_DATA: json.dumps({"version": "17", "identifier": "7"})})
    (kept,) = told([LEADER, keeper], request(status), *CLAIMS)
    assert kept.startswith(f"set the phase to {phase}")
    assert "previous data. To fix: pgherd restore acid-demo --confirm" in kept
    (paused,) = told([LEADER, CRASHING], request(status), *CLAIMS, paused=True)
    assert paused.startswith(f"set the phase to {phase}")
    assert "To fix: pgherd resume acid-demo" in paused


def test_only_the_recorded_claims_are_deleted() -> None:
    """The operator died after it had recorded the step, or between the deletions."""
    assert told([LEADER, CRASHING], request(GETS_VOLUME), *CLAIMS)[1:] == REPLACES
    marked = bound_claim(1, uid="old", marked=True)
    assert told([LEADER, CRASHING], request(GETS_VOLUME), CLAIMS[0], marked)[1:] == REPLACES[1:]
    assert told([LEADER, STARTING], request(GETS_VOLUME), CLAIMS[0], bound_claim(1, uid="new"))[1:] == []


@pytest.mark.parametrize(
    ("replica", "phase", "message"),
    [
        (ABSENT, "Running", f"{ONE} has no pod yet"),
        (REPLICA.but(state="creating replica", postmaster=""), "Running", f"{ONE} copies the data: creating replica"),
        (REPLICA, "Succeeded", f"{ONE} has a new copy and follows the leader"),
        (CRASHING, "Failed", f"{ONE} is in a crash loop on its new volume too. See pgherd logs acid-demo --member 1"),
    ],
)
def test_the_rebuild_follows_the_new_pod(replica: One, phase: str, message: str) -> None:
    claims = (CLAIMS[0], bound_claim(1, uid="new"))
    (only,) = told([LEADER, replica], request(GETS_VOLUME), *claims, spec={"numberOfInstances": 2})
    assert only.startswith(write(phase, message)[:-1])


def test_patroni_is_asked_at_most_twice() -> None:
    (only,) = told(
        [LEADER, REPLICA.but(state="start failed", postmaster="")], request(running("copy again", "11:59:00"))
    )
    assert only.startswith(write("Failed", f"{ONE} has no new copy after two requests")[:-1])


def test_a_rebuild_ends_if_its_member_becomes_the_leader() -> None:
    assert told([REPLICA, LEADER.but(postmaster=REPLICA.postmaster)], request(COPIES)) == [
        write("Failed", f"{ONE} is the leader; request a Switchover first")
    ]
    assert told([REPLICA, LEADER.but(postmaster="2026-03-01T11:59:30Z")], request(COPIES)) == [
        write("Succeeded", f"{ONE} has a new copy, and has become the leader")
    ]


def test_the_preview_shows_the_deletion_of_the_volume() -> None:
    cluster = make_cluster([LEADER, CRASHING], extra=[request(), *CLAIMS])
    ahead = forecast(cluster.observed, cluster.config, NOW)
    assert [f"{one.step.describe()} {REASON}" for one in ahead.changes if ONE in one.step.describe()] == REPLACES
    assert (ahead.blocked, ahead.unforeseen) == ((), ())


def test_a_server_that_was_starting_at_the_request_is_no_new_copy() -> None:
    request = operation("Rebuild", member=ONE, status=running("copy", "11:59:00", started="", leader=ZERO))
    on_old_data = told([LEADER, REPLICA.but(postmaster="2026-03-02 11:58:57+00:00")], request)
    assert on_old_data[-1].startswith(f"reinitialize {ONE}")
    (ended,) = told([LEADER, REPLICA.but(postmaster="2026-03-02 11:59:30+00:00")], request)
    assert "Succeeded" in ended
