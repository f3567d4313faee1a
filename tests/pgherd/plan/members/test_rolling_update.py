"""Which pod is recreated next, and what it waits for."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from pgherd.errors import Fault
from pgherd.facts.named_objects import NamedObjects
from pgherd.forecast.effects import take_effect
from pgherd.forecast.pods import controllers_observe
from pgherd.forecast.world import World
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from pgjobs.member_settings import KNOWS_TAG
from tests.pgherd.plan.worlds import (
    ABSENT,
    CRASHING,
    LEADER,
    MEMBERS,
    PREVIOUS,
    REPLICA,
    STANDBY_LEADER,
    STARTING,
    SYNC,
    TERMINATING,
    One,
    effects,
    lines,
    make_cluster,
    plan,
    seeing,
)

GO_ON = "wait (the rolling update continues when all members are healthy)"
OLD = {"template": PREVIOUS}


def rolling(*members: One, **around: Any) -> list[str]:
    return lines(plan(members, **around), *MEMBERS)


def test_a_pod_that_is_recreated_later_reports_the_change() -> None:
    """The StatefulSet keeps it while pods of the previous template remain."""
    before, after = ({"resources": {"limits": {"memory": memory}}} for memory in ("500Mi", "1Gi"))
    first = make_cluster([LEADER, REPLICA], spec=after, was=before)
    change = {"pgherd.io/template-change": "container postgres: resources"}
    assert change.items() <= first.statefulset["metadata"]["annotations"].items()
    world = World(first.observed, first.postgresql, first.config, first.now)
    take_effect(world, next(step for step in plan_cluster(first).effects if isinstance(step, Apply)))
    controllers_observe(world)
    assert lines(plan_cluster(world.cluster), *MEMBERS)[0] == (
        "recreate Pod/acid-demo-1 (the pod template changed: container postgres: resources)"
    )


def test_nothing_is_outdated() -> None:
    assert rolling(LEADER, REPLICA) == []


def test_replicas_first_by_ordinal() -> None:
    assert rolling(LEADER.but(**OLD), REPLICA.but(**OLD), REPLICA.but(**OLD)) == [
        "recreate Pod/acid-demo-1 (the pod template changed)",
        GO_ON,
    ]


def test_the_leader_is_last_and_switches_over_first() -> None:
    assert rolling(LEADER.but(**OLD), REPLICA, REPLICA.but(lag=16)) == [
        "switch over from acid-demo-0 to acid-demo-1 "
        "(acid-demo-0 is the leader and must be recreated: the pod template changed)",
        GO_ON,
    ]


def test_previous_leader_is_recreated_as_a_replica() -> None:
    assert rolling(REPLICA.but(**OLD), LEADER) == ["recreate Pod/acid-demo-0 (the pod template changed)", GO_ON]


STRICT: dict[str, Any] = {"spec": {"patroni": {"synchronous_mode": True, "synchronous_mode_strict": True}}}


def test_restarting_the_only_standby_of_a_strict_cluster_pauses_all_writes() -> None:
    """PostgreSQL commits nothing until it is back. The plan reports this, for a new pod and for a restart."""
    stops = "restart of the only standby: writes wait for it (synchronous_mode_strict)"
    pending = (("max_connections", "100", "200"),)

    def impacts(*members: One, **around: Any) -> list[str]:
        return [str(step.impact) for step in plan(members, **around).effects]

    for changed in ({"template": PREVIOUS}, {"pending": pending}):
        assert impacts(LEADER, SYNC.but(**changed), **STRICT) == [stops]
        assert impacts(LEADER, SYNC.but(**changed), REPLICA, **STRICT) == ["restart of a replica"]
        assert impacts(LEADER, SYNC.but(**changed), REPLICA.but(tags={"nosync": True}), **STRICT) == [stops]
        assert impacts(LEADER, SYNC.but(**changed), spec={"patroni": {"synchronous_mode": True}}) == [
            "restart of a replica"
        ]


def test_a_synchronous_standby_is_the_last_of_the_replicas() -> None:
    """Another one takes its place while it is down; that one has been recreated by then."""
    members = (LEADER.but(**OLD), SYNC.but(**OLD), REPLICA.but(**OLD))
    assert rolling(*members, **STRICT)[0].startswith("recreate Pod/acid-demo-2 ")


def test_a_primary_on_spilo_first_completes_its_choice_of_a_synchronous_standby() -> None:
    def is_kept(previous: One, leader: One = LEADER, *, promoted: int = 10) -> bool:
        cluster = make_cluster([previous.but(**OLD), leader], spec={"patroni": {"synchronous_mode": True}})
        history = [[1, 100, "", (cluster.now - timedelta(seconds=promoted)).isoformat(), "acid-demo-1"]]
        cluster = seeing(cluster, patroni_state=replace(cluster.observed.known_state, timelines=json.dumps(history)))
        (first,) = (line for line in lines(plan_cluster(cluster), *MEMBERS) if line != GO_ON)
        assert first.startswith("recreate Pod/acid-demo-0 ")
        return "Patroni is making acid-demo-0 a synchronous standby" in first

    rejoining = REPLICA.but(state="running")
    assert (is_kept(REPLICA, promoted=600), is_kept(rejoining), is_kept(rejoining, promoted=61)) == (True, True, False)
    assert not is_kept(SYNC)
    assert not is_kept(REPLICA.but(tags={"nosync": True}))
    assert not is_kept(REPLICA, LEADER.but(tags={KNOWS_TAG: True}))


def test_one_member_is_recreated_in_place() -> None:
    made = plan([LEADER.but(**OLD)])
    assert lines(made, *MEMBERS) == ["recreate Pod/acid-demo-0 (the pod template changed)", GO_ON]
    assert [str(step.impact) for step in made.effects] == ["restart of the primary"]


@pytest.mark.parametrize(
    ("other", "why"),
    [
        (REPLICA.but(state="starting"), "acid-demo-2 is not healthy"),
        (REPLICA.but(state="starting", template=PREVIOUS), None),
        (STARTING, "acid-demo-2 is not healthy"),
        (CRASHING, "acid-demo-2 is not healthy (container postgres: CrashLoopBackOff: back-off)"),
        (TERMINATING, "acid-demo-2 is terminating"),
        (REPLICA.but(lag=1048577), "acid-demo-2 has not caught up with acid-demo-0"),
        (REPLICA.but(lag=None), "acid-demo-2 has not caught up with acid-demo-0"),
        (REPLICA.but(timeline=2), "acid-demo-2 has not caught up with acid-demo-0"),
        (ABSENT, "1 of 3 members are missing"),
    ],
    ids=str,
)
def test_no_healthy_copy_is_removed_while_another_is_unhealthy(other: One, why: str | None) -> None:
    """An outdated unhealthy pod is recreated. In all other cases, the healthy ones stay."""
    told = rolling(LEADER.but(**OLD), REPLICA.but(**OLD), other, spec={"numberOfInstances": 3})
    if why is None:
        assert told == ["recreate Pod/acid-demo-2 (the pod template changed)", GO_ON]
    else:
        what = "recreate Pod/acid-demo-1 (the pod template changed)"
        assert told == [GO_ON, f"{what} is held back: {why}"]
        assert rolling(LEADER.but(**OLD), REPLICA.but(**OLD), REPLICA)[0] == what


def test_an_unhealthy_leader_keeps_the_only_healthy_copy() -> None:
    """This holds even if the leader is outdated too, because it may have rows that the replica lacks."""
    assert rolling(LEADER.but(state="starting", **OLD), REPLICA.but(**OLD)) == [
        GO_ON,
        "recreate Pod/acid-demo-1 (the pod template changed) is held back: acid-demo-0 is not healthy",
    ]
    assert rolling(LEADER.but(state="starting", **OLD), REPLICA) == [
        GO_ON,
        "recreate Pod/acid-demo-0 (the pod template changed) is held back: acid-demo-0 is the leader and is "
        "not healthy; waiting for Patroni to recover it or fail over",
    ]


def test_without_a_leader_no_healthy_copy_is_removed() -> None:
    assert rolling(REPLICA.but(**OLD), REPLICA.but(**OLD)) == [
        GO_ON,
        "recreate Pod/acid-demo-0 (the pod template changed) is held back: the cluster has no leader",
    ]


def test_a_stuck_rolling_update_is_repaired_by_a_corrected_template() -> None:
    """The replica that came up broken is outdated again, and is recreated although it is unhealthy."""
    broken = CRASHING.but(**OLD)
    assert rolling(LEADER, broken) == ["recreate Pod/acid-demo-1 (the pod template changed)", GO_ON]
    # But never a second one while the first has not shown that the template is good.
    assert rolling(LEADER.but(**OLD), REPLICA.but(**OLD), CRASHING) == [
        GO_ON,
        "recreate Pod/acid-demo-1 (the pod template changed) is held back: "
        "acid-demo-2 is not healthy (container postgres: CrashLoopBackOff: back-off)",
    ]


def test_unknown_patroni_spares_all_running_pods() -> None:
    assert rolling(LEADER.but(**OLD), REPLICA.but(**OLD), patroni="no route to host") == [
        GO_ON,
        "recreate Pod/acid-demo-0 (the pod template changed) is held back: "
        "the state of the members is unknown (no route to host)",
    ]
    # A pod that certainly does not run may go, before those in an unknown state.
    assert rolling(LEADER.but(**OLD), CRASHING.but(**OLD), patroni="no route to host") == [
        "recreate Pod/acid-demo-1 (the pod template changed)",
        GO_ON,
    ]


def test_when_all_are_down_the_one_that_led_last_comes_first() -> None:
    down = CRASHING.but(**OLD)
    assert rolling(down, down.but(label="master"), down) == [
        "recreate Pod/acid-demo-1 (the pod template changed)",
        GO_ON,
    ]


def test_paused_patroni_would_not_start_postgresql_again() -> None:
    assert rolling(LEADER, REPLICA.but(**OLD), paused=True) == [
        GO_ON,
        "recreate Pod/acid-demo-1 (the pod template changed) is held back: "
        "Patroni is paused and would not start PostgreSQL again; run pgherd resume acid-demo",
    ]
    assert effects(plan([LEADER, CRASHING.but(**OLD)], paused=True)) == ["recreate Pod/acid-demo-1"]


def test_no_member_may_take_over() -> None:
    assert rolling(LEADER.but(**OLD), REPLICA.but(tags={"nofailover": True})) == [
        GO_ON,
        "switch over from acid-demo-0 to recreate it (the pod template changed) is held back: "
        "no member can take over; acid-demo-1: its tags forbid it",
    ]


def test_synchronous_standby_takes_over() -> None:
    told = rolling(LEADER.but(**OLD), REPLICA, SYNC, spec={"patroni": {"synchronous_mode": True}})
    assert told[0].startswith("switch over from acid-demo-0 to acid-demo-2 ")


STANDBY = {"standby": {"standby_host": "10.9.9.9"}, "patroni": {"synchronous_mode": True}}


def test_standby_cluster_switches_over_in_any_synchronous_mode() -> None:
    """Patroni keeps no synchronous standbys in a standby cluster."""
    told = rolling(STANDBY_LEADER.but(**OLD), REPLICA, spec=STANDBY)
    assert told[0].startswith("switch over from acid-demo-0 to acid-demo-1 ")


def test_a_flag_set_by_a_user() -> None:
    assert rolling(LEADER, REPLICA.but(flagged=True)) == [
        "recreate Pod/acid-demo-1 (it carries the rolling update flag)",
        GO_ON,
    ]


def test_image_unless_lazy() -> None:
    stale = REPLICA.but(images={"postgres": "spilo:old"})
    told = rolling(LEADER, stale)
    assert told[0].startswith("recreate Pod/acid-demo-1 (the image of container postgres changed to ")
    assert rolling(LEADER, stale, options={"enable_lazy_spilo_upgrade": True}) == []


def test_pods_of_another_operator_are_adopted_unchanged() -> None:
    assert rolling(LEADER.but(template=""), REPLICA.but(template="")) == []


@pytest.mark.parametrize(
    "around",
    [
        {"spec": {"resources": {"requests": {"cpu": "1"}}}, "was": {}},
        {"statefulset_seen": False},
        {"without": ["StatefulSet/acid-demo"]},
        {"spec": {"volume": {"size": "6Gi"}}, "was": {}},
        {"edited": ["StatefulSet/acid-demo"]},
    ],
    ids=["not written", "not seen by its controller", "missing", "about to be replaced", "edited externally"],
)
def test_no_pod_is_recreated_before_its_new_template_is_stored(around: dict[str, Any]) -> None:
    """It might come back from the old one, or not at all."""
    waits = ["wait (pods are recreated once the StatefulSet has the new template)"]
    assert rolling(LEADER.but(**OLD), REPLICA.but(**OLD), **around) == waits
    assert rolling(LEADER.but(**OLD), CRASHING.but(**OLD), **around) == waits


MISSING = Fault("spec.tls.secretName", "names the Secret ferry-cert, which does not exist", "create it")


def test_nothing_changes_before_a_missing_object_exists() -> None:
    """Also a pod that ends by itself must come back, so the StatefulSet keeps its template."""
    spec = {"tls": {"secretName": "ferry-cert"}}
    cluster = make_cluster([LEADER, REPLICA], spec=spec, was={})
    assert f"apply StatefulSet/{cluster.observed.key.name}" in effects(plan_cluster(cluster))
    waiting = seeing(cluster, named=NamedObjects(missing=MISSING))
    assert effects(plan_cluster(waiting), "pods", *MEMBERS) == []
    assert f"the new pod template is held back: {MISSING}" in lines(plan_cluster(waiting), "pods")


def test_no_pod_is_recreated_while_its_successor_lacks_an_object() -> None:
    cluster = make_cluster([LEADER, REPLICA.but(**OLD)])
    waiting = seeing(cluster, named=NamedObjects(missing=MISSING))
    assert lines(plan_cluster(waiting), *MEMBERS) == [
        GO_ON,
        f"recreate Pod/acid-demo-1 (the pod template changed) is held back: {MISSING}",
    ]


def test_a_member_that_is_being_added_is_awaited() -> None:
    assert rolling(LEADER.but(**OLD), spec={"numberOfInstances": 2}) == [
        GO_ON,
        "recreate Pod/acid-demo-0 (the pod template changed) is held back: 1 of 2 members are missing",
    ]


def test_a_member_that_is_being_removed_is_awaited() -> None:
    told = rolling(LEADER, REPLICA.but(**OLD), REPLICA, spec={"numberOfInstances": 2}, live=2)
    assert told == [
        GO_ON,
        "recreate Pod/acid-demo-1 (the pod template changed) is held back: acid-demo-2 is being removed",
    ]


@pytest.mark.parametrize(
    ("members", "around"),
    [
        ([LEADER, REPLICA], {}),
        ([LEADER.but(**OLD), REPLICA.but(**OLD)], {}),
        ([LEADER, REPLICA], {"without": ["StatefulSet/acid-demo"]}),
    ],
    ids=["at rest", "rolling update", "StatefulSet missing"],
)
def test_a_pod_that_only_has_the_label_is_not_a_member(members: list[One], around: dict[str, Any]) -> None:
    """It is not awaited, marked, recreated or counted. An application's pod may have the label ``cluster-name``."""
    labels = {"cluster-name": "acid-demo", "app": "shop"}
    stranger = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop-7", "labels": labels}}
    assert lines(plan(members, extra=[stranger], **around)) == lines(plan(members, **around))


def test_members_without_data_do_not_wait_for_each_other() -> None:
    """The one that holds the bootstrap goes last, so that its successor has the new settings."""
    empty = One(state="stopped", is_empty=True)
    waiting = One(state="running custom bootstrap script", tags={"copying": "waits to recover: no WAL"}, **OLD)
    assert rolling(empty, waiting, empty.but(**OLD)) == ["recreate Pod/acid-demo-2 (the pod template changed)", GO_ON]
    assert rolling(empty, waiting, empty) == ["recreate Pod/acid-demo-1 (the pod template changed)", GO_ON]
    restoring = waiting.but(tags={"copying": "restoring base_000000010000000000000002"})
    assert "is held back" in rolling(empty, restoring, empty)[-1]
