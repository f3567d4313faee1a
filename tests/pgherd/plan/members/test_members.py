"""Changes run one at a time, in this order: dynamic configuration, restarts, recreated pods."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply, Impact, PatchDynamicConfiguration
from tests.pgherd.plan.worlds import (
    CRASHING,
    LEADER,
    MEMBERS,
    PREVIOUS,
    REPLICA,
    STARTING,
    One,
    lines,
    make_cluster,
    plan,
)

WORK_MEM = {"postgresql": {"version": "18", "parameters": {"work_mem": "7MB"}}}
TAKES_OVER = "wait (Patroni applies the configuration in its next loop)"
ONE_BY_ONE = "wait (members restart one after another)"
GO_ON = "wait (the rolling update continues when all members are healthy)"
MORE = (("max_connections", "100", "200"),)
LESS = (("max_connections", "200", "100"),)


def members(*found: One, **around: Any) -> list[str]:
    return lines(plan(found, **around), *MEMBERS)


def test_only_differences_are_sent() -> None:
    made = plan([LEADER, REPLICA], spec=WORK_MEM, was={})
    assert lines(made, *MEMBERS) == [
        "patch dynamic configuration (postgresql.parameters.work_mem) (the values differ from the manifest)",
        TAKES_OVER,
    ]
    (step,) = [step for step in made.steps if isinstance(step, PatchDynamicConfiguration)]
    assert step.patch == {"postgresql": {"parameters": {"work_mem": "7MB"}}}
    assert step.addresses == ("10.0.0.0", "10.0.0.1")


def test_a_pod_that_does_not_run_is_not_asked() -> None:
    made = plan([LEADER, CRASHING], spec=WORK_MEM, was={})
    assert [step.addresses for step in made.steps if isinstance(step, PatchDynamicConfiguration)] == [("10.0.0.0",)]


def test_settings_that_patroni_adds_are_left_alone() -> None:
    assert members(LEADER, REPLICA, dynamic={"slots": {"mine": {"type": "physical"}}, "check_timeline": True}) == []


def test_waits_as_long_as_patroni() -> None:
    made = plan([LEADER], spec={"patroni": {"loop_wait": 30}, **WORK_MEM}, was={"patroni": {"loop_wait": 30}})
    assert made.wait == 32


def test_unknown_configuration_is_not_written() -> None:
    assert members(LEADER, REPLICA, spec=WORK_MEM, was={}, patroni="no answer") == []


def test_configuration_before_restart_before_rolling_update() -> None:
    waiting = (LEADER.but(pending=MORE), REPLICA.but(pending=MORE, template=PREVIOUS))
    assert members(*waiting, spec=WORK_MEM, was={})[0].startswith("patch dynamic configuration ")
    # The replica's pod is recreated anyway. The leader's restart waits until it is back.
    assert members(LEADER, REPLICA.but(pending=MORE, template=PREVIOUS)) == [
        "recreate Pod/acid-demo-1 (the pod template changed)",
        GO_ON,
    ]


def test_restart_replica_first() -> None:
    assert members(LEADER.but(pending=MORE), REPLICA.but(pending=MORE)) == [
        "restart PostgreSQL in acid-demo-1 (a parameter needs a restart: max_connections 100 → 200)",
        ONE_BY_ONE,
    ]
    assert members(LEADER.but(pending=MORE), REPLICA) == [
        "restart PostgreSQL in acid-demo-0 (a parameter needs a restart: max_connections 100 → 200)",
        ONE_BY_ONE,
    ]


def test_a_member_that_does_not_answer_is_not_restarted() -> None:
    """A pod that was just recreated has the new values, while the others still say that it waits for them."""
    cluster = make_cluster([LEADER, REPLICA.but(pending=MORE)])
    instances = tuple(
        replace(instance, status=None) if instance.name == "acid-demo-1" else instance
        for instance in cluster.observed.instances
    )
    silent = replace(cluster, observed=replace(cluster.observed, instances=instances))
    waits = ["wait (waiting for acid-demo-1 to report whether it needs a restart)"]
    assert lines(plan_cluster(silent), *MEMBERS) == waits


def test_a_decrease_reaches_the_primary_first() -> None:
    assert members(LEADER.but(pending=LESS), REPLICA.but(pending=LESS))[0].startswith(
        "restart PostgreSQL in acid-demo-0 "
    )


def test_a_decrease_follows_the_rolling_update() -> None:
    """A pod that is recreated meanwhile takes the previous value from its primary."""
    less, old = {"pending": LESS}, {"template": PREVIOUS}
    assert members(LEADER.but(**less, **old), REPLICA.but(**less))[0].startswith("switch over from acid-demo-0 ")
    assert members(REPLICA.but(**less, **old), LEADER.but(**less))[0].startswith("recreate Pod/acid-demo-0 ")
    assert members(REPLICA.but(**less), LEADER.but(**less))[0].startswith("restart PostgreSQL in acid-demo-1 ")


def test_replicas_apply_a_decrease_once_they_have_replayed_it_or_after_a_minute() -> None:
    """Otherwise they would repeatedly start with the previous value."""
    replica = REPLICA.but(pending=LESS)

    def first_line(began: str, primary: One) -> str:
        since = {"type": "Progressing", "status": "True", "lastTransitionTime": f"2026-03-02T{began}Z"}
        return members(primary, replica, status={"conditions": [since]})[0]

    waits = "wait (acid-demo-1 restarts once it has replayed the lower values of acid-demo-0)"
    restarts = "restart PostgreSQL in acid-demo-1 (a parameter needs a restart: max_connections 200 → 100)"
    assert members(LEADER, replica) == [waits], "the start of the change is unknown"
    assert first_line("11:59:01", LEADER) == waits, "the primary may not have heard of the change"
    assert first_line("11:58:00", LEADER.but(postmaster="2026-03-02 11:59:01+00:00")) == waits
    assert first_line("11:58:00", LEADER.but(postmaster="2026-03-02 11:59:00+00:00")) == restarts
    assert first_line("11:59:00", LEADER) == restarts
    assert members(LEADER, replica.but(tags={"replayed_limits": {"max_connections": "200"}})) == [waits]
    assert members(LEADER, replica.but(tags={"replayed_limits": {"max_connections": "100"}}))[0] == restarts
    lost = {"PostgresClusterStatus": "Updating"}
    assert members(LEADER, replica, status=lost)[0] == restarts, "the API server drops conditions"


def test_restart_waits_until_all_are_healthy() -> None:
    unhealthy = REPLICA.but(state="starting")
    assert members(LEADER.but(pending=MORE), REPLICA.but(pending=MORE), unhealthy) == [
        ONE_BY_ONE,
        "restart PostgreSQL in acid-demo-1 is held back: acid-demo-2 is not healthy",
    ]
    assert members(LEADER.but(pending=MORE), STARTING) == [
        ONE_BY_ONE,
        "restart PostgreSQL in acid-demo-0 is held back: acid-demo-1 is not healthy",
    ]


def test_a_restart_that_waits_does_not_keep_an_unhealthy_pod_from_being_repaired() -> None:
    assert members(LEADER.but(pending=MORE), CRASHING.but(template=PREVIOUS)) == [
        ONE_BY_ONE,
        "restart PostgreSQL in acid-demo-0 is held back: acid-demo-1 is not healthy",
        "recreate Pod/acid-demo-1 (the pod template changed)",
        GO_ON,
    ]


def test_no_healthy_pod_is_recreated_while_a_restart_is_pending() -> None:
    assert members(LEADER.but(pending=MORE), REPLICA, REPLICA.but(template=PREVIOUS)) == [
        "restart PostgreSQL in acid-demo-0 (a parameter needs a restart: max_connections 100 → 200)",
        ONE_BY_ONE,
    ]


def test_at_most_one_step_is_visible_to_clients() -> None:
    """This holds even for urgent work."""
    stale = {"template": PREVIOUS, "pending": MORE}
    for found in (
        (LEADER.but(**stale), REPLICA.but(**stale), REPLICA.but(**stale)),
        (REPLICA.but(**stale), REPLICA, LEADER.but(**stale)),
        (REPLICA.but(template=PREVIOUS), LEADER.but(pending=MORE), REPLICA),
    ):
        for desired in (0, 1, 2, 3):
            for was in (WORK_MEM, {}):
                made = plan(found, spec={"numberOfInstances": desired, **WORK_MEM}, was={"numberOfInstances": 3, **was})
                noticed = [step for step in made.steps if step.impact not in (Impact.NONE, Impact.RELOAD)]
                assert len(noticed) <= 1, noticed
                applied = [step for step in made.steps if isinstance(step, Apply)]
                fewer = [step for step in applied if step.manifest.get("spec", {}).get("replicas", 3) < 3]
                assert all(step.impact in (Impact.FEWER_REPLICAS, Impact.NO_MEMBERS) for step in fewer)
