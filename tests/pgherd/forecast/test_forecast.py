"""The expected steps of each change, written out. ``tests/system/e2e`` compares forecasts with the real operator."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import MISSING, fields, replace
from datetime import UTC, datetime
from typing import Any

import pytest

from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.unknown import LoginRefused
from pgherd.forecast.durations import Durations
from pgherd.forecast.effects import UNOBSERVED, take_effect
from pgherd.forecast.forecast import Forecast, forecast
from pgherd.forecast.objects import VIEWS
from pgherd.forecast.world import World
from pgherd.kube.resources import resource_of
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import template_of
from pgherd.plan.databases.rotation_steps import DrawLogin
from pgherd.plan.operations.steps import ForOperation
from pgherd.plan.steps import ForgetState, Impact, SetSuperuserPassword, Step, Wait
from pgjobs.member_settings import settings_digest
from tests.pgherd.forecast.changes import LARGE, SMALL, version
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, SYNC, One, make_cluster, plan
from tests.support.kube.operation_objects import operation

ZERO, ONE, TWO = "acid-demo-0", "acid-demo-1", "acid-demo-2"


def steps(members: list[Any], **around: Any) -> list[str]:
    """``PASS step``, as far as clients notice it or the objects of the cluster change."""
    cluster = make_cluster(members, **around)
    ahead = forecast(cluster.observed, cluster.config, NOW)
    assert ahead.unforeseen == ()
    return [f"{one.number} {one.step.describe()}" for one in ahead.steps]


def test_an_up_to_date_cluster_has_no_steps() -> None:
    assert steps([LEADER, REPLICA]) == []


def test_a_changed_memory_limit_recreates_every_pod_the_leader_last() -> None:
    assert steps([LEADER, REPLICA, REPLICA], spec=LARGE, was=SMALL) == [
        "1 apply StatefulSet/acid-demo",
        f"2 recreate Pod/{ONE}",
        f"3 recreate Pod/{TWO}",
        f"4 switch over from {ZERO} to {ONE}",
        f"5 recreate Pod/{ZERO}",
    ]


def test_a_single_member_has_no_switchover_candidate() -> None:
    assert steps([LEADER], spec=LARGE, was=SMALL) == ["1 apply StatefulSet/acid-demo", f"2 recreate Pod/{ZERO}"]


def test_a_rolling_update_goes_on_after_synchronous_mode_is_turned_on() -> None:
    ahead = steps([LEADER, REPLICA], spec={"patroni": {"synchronous_mode": True}, **LARGE}, was=SMALL)
    assert [step.partition(" ")[2] for step in ahead[-3:]] == [
        f"recreate Pod/{ONE}",
        f"switch over from {ZERO} to {ONE}",
        f"recreate Pod/{ZERO}",
    ]


def test_a_synchronous_cluster_switches_over_to_a_synchronous_standby() -> None:
    synchronous = {"patroni": {"synchronous_mode": True}}
    ahead = steps([LEADER, REPLICA, SYNC], spec={**synchronous, **LARGE}, was={**synchronous, **SMALL})
    assert [step for step in ahead if "switch over" in step] == [f"4 switch over from {ZERO} to {ONE}"]


def test_the_leader_switches_over_before_it_is_removed() -> None:
    assert steps([REPLICA, REPLICA, LEADER], spec={"numberOfInstances": 1}, was={}) == [
        "1 delete PodDisruptionBudget/acid-demo-repl",
        f"1 switch over from {TWO} to {ZERO}",
        "2 apply StatefulSet/acid-demo",
        "3 apply StatefulSet/acid-demo",
    ]


def test_the_primary_does_not_restart_before_a_replica_that_has_yet_to_load_the_change() -> None:
    digest = settings_digest(make_cluster([LEADER, REPLICA]).observed.dynamic)
    leader = LEADER.but(tags={"loaded": digest}, pending=(("max_connections", "100", "150"),))
    late = REPLICA.but(tags={"loaded": "earlier"})
    waiting = plan([leader, late])
    assert [step.reason for step in waiting.steps] == ["waiting for acid-demo-1 to load the new configuration"]
    change = {"was": {}, "spec": {"postgresql": {"version": "18", "parameters": {"max_connections": "150"}}}}
    reporting = [one.but(tags={"loaded": digest}) for one in (LEADER, REPLICA)]
    assert steps(reporting, **change) == steps([LEADER, REPLICA], **change)
    assert "restart PostgreSQL in acid-demo-0" in steps(reporting, **change)[-1]


def test_a_parameter_restarts_replicas_first_where_it_has_to() -> None:
    assert steps([LEADER, REPLICA], spec=version(max_locks_per_transaction="128"), was={})[1:] == [
        "1 patch dynamic configuration (postgresql.parameters.max_locks_per_transaction)",
        f"2 restart PostgreSQL in {ONE}",
        f"3 restart PostgreSQL in {ZERO}",
    ]
    assert steps([LEADER, REPLICA], spec=version(work_mem="8MB"), was={})[1:] == [
        "1 patch dynamic configuration (postgresql.parameters.work_mem)"
    ]


@pytest.mark.parametrize("state", ["starting", "running"])
def test_a_starting_replica_is_restarted_like_the_others(state: str) -> None:
    ahead = steps([LEADER, REPLICA.but(state=state)], spec=version(max_locks_per_transaction="128"), was={})
    assert ahead[-2:] == [f"2 restart PostgreSQL in {ONE}", f"3 restart PostgreSQL in {ZERO}"]


def test_a_smaller_max_connections_reaches_the_primary_first() -> None:
    ahead = steps([LEADER, REPLICA], spec=version(max_connections="50"), was=version(max_connections="200"))
    assert ahead[-2:] == [f"2 restart PostgreSQL in {ZERO}", f"3 restart PostgreSQL in {ONE}"]


def test_a_smaller_max_connections_follows_the_rolling_update() -> None:
    ahead = steps(
        [LEADER, REPLICA, REPLICA],
        spec={**version(max_connections="50"), **LARGE},
        was={**version(max_connections="200"), **SMALL},
    )
    assert ahead[-7:] == [
        f"2 recreate Pod/{ONE}",
        f"3 recreate Pod/{TWO}",
        f"4 switch over from {ZERO} to {ONE}",
        f"5 recreate Pod/{ZERO}",
        f"6 restart PostgreSQL in {ONE}",
        f"7 restart PostgreSQL in {ZERO}",
        f"8 restart PostgreSQL in {TWO}",
    ]


def test_a_replica_that_waits_for_its_primary_is_restarted_in_a_minute() -> None:
    """The cluster is observed between the restart of the primary and those of its replicas."""
    waits = REPLICA.but(pending=(("max_connections", "200", "50"),))
    assert steps([LEADER.but(postmaster="2026-03-02 11:59:50+00:00"), waits]) == [f"2 restart PostgreSQL in {ONE}"]


def test_a_new_cluster_from_its_secrets_to_its_databases() -> None:
    spec = {"users": {"app": ["createdb"]}, "databases": {"shop": "app"}, "numberOfInstances": 2}
    ahead = steps([], spec=spec, without="everything")
    assert ahead[:2] == ["1 create ServiceAccount/postgres-pod", "1 create RoleBinding/postgres-pod"]
    assert "1 create StatefulSet/acid-demo" in ahead
    assert ahead[-3:] == [
        "2 create role/app CREATEDB LOGIN with a password",
        "2 make role/admin administrator of role/app",
        "2 create database/shop, owner app",
    ]


WINDOW = {"maintenanceWindows": ["Sun:02:00-04:00"]}
SUNDAY = datetime(2026, 3, 8, 2, tzinfo=UTC)
CORDONED = {"node-a": "cordoned"}


def template(spec: dict[str, Any]) -> str:
    """The template digest of a pod for this spec."""
    return template_of(make_cluster([LEADER], spec=spec).statefulset)


def ahead_of(cluster: Cluster, **changes: Any) -> Forecast:
    return forecast(replace(cluster.observed, **changes), cluster.config, NOW)


def test_a_cluster_that_hibernated_after_an_upgrade_is_not_upgraded_again_when_it_wakes() -> None:
    """No server can report the data's version then, and the pods started with the previous one."""
    asleep = {"numberOfInstances": 1, "hibernated": True, "postgresql": {"version": "17"}}
    awake = {"numberOfInstances": 1, "postgresql": {"version": "18"}}
    done = {"phase": "Succeeded", "completionTime": "2026-03-02T11:59:40Z"}
    again = "upgrade acid-demo-0 to PostgreSQL 18, once every check has passed"

    def wakes(*operations: dict[str, Any]) -> list[str]:
        return [step.partition(" ")[2] for step in steps([], spec=awake, was=asleep, extra=operations)]

    assert again in wakes(operation("Upgrade", to="18", check="true", status=done))
    assert again not in wakes(operation("Upgrade", to="18", status=done))


def test_a_step_reports_its_duration_and_write_pause() -> None:
    cluster = make_cluster([LEADER, REPLICA], spec=LARGE, was=SMALL)
    measured = Durations({"Switchover": 1.5, "RecreatePod": 40.0})
    ahead = forecast(cluster.observed, cluster.config, NOW, measured)
    assert [item.seconds for item in ahead.steps] == [0.2, 40.0, 1.5, 40.0]
    assert ahead.write_pause == 1.5
    assert forecast(cluster.observed, cluster.config, NOW).write_pause == 2.0


def test_a_new_cluster_takes_as_long_as_its_pods() -> None:
    ahead = ahead_of(make_cluster([], spec={"numberOfInstances": 2}, without="everything"))
    [start] = [item for item in ahead.steps if item.step.describe() == "create StatefulSet/acid-demo"]
    assert start.seconds == 30.0


@pytest.mark.parametrize(
    ("spec", "said"),
    [
        ({"clone": {"cluster": "acid-shop"}, "dockerImage": "pgherd/postgres:1"}, "dblink will be off"),
        ({"clone": {"cluster": "acid-shop"}, "dockerImage": "example.org/spilo-17:1"}, "Spilo turns nothing off"),
        ({"standby": {"standby_host": "acid-shop"}}, "At its promotion"),
        (
            {"backup": {"destination": "s3://shop", "recover": True}, "dockerImage": "pgherd/postgres:1"},
            "Subscriptions will be disabled",
        ),
    ],
)
def test_only_a_new_cluster_says_how_its_data_differs_from_the_source(spec: dict[str, Any], said: str) -> None:
    (note,) = ahead_of(make_cluster([], spec=spec, without="everything")).notes
    assert said in note
    assert "Unlogged tables will be empty" in note
    assert ahead_of(make_cluster([LEADER], spec=spec)).notes == ()
    assert ahead_of(make_cluster([], without="everything")).notes == ()


def test_a_change_that_waits_for_a_window_begins_when_it_opens() -> None:
    cluster = make_cluster([LEADER, REPLICA], spec=WINDOW)
    leader, replica = cluster.observed.instances
    ahead = ahead_of(cluster, instances=(replace(leader, node="node-a"), replica), leaving=CORDONED)
    [step] = ahead.steps
    assert step.step.describe() == f"switch over from {ZERO} to {ONE}"
    assert step.begins == SUNDAY
    assert step.waits_for == ("the next maintenance window opens on Sun 2026-03-08 at 02:00 UTC",)
    assert ahead.blocked == ()


@pytest.mark.parametrize(
    ("replica", "reason"),
    [
        (REPLICA.but(lag=9_000_000), f"{ONE} has not caught up with {ZERO}"),
        (REPLICA.but(state="stopped"), f"{ONE} is not healthy"),
    ],
)
def test_a_step_says_which_member_it_waits_for(replica: One, reason: str) -> None:
    """One of the other two members is up to date and blocks the outdated pod."""
    current = replica.but(template=template(LARGE))
    ahead = ahead_of(make_cluster([LEADER, current, REPLICA], spec=LARGE, was=SMALL))
    [recreated] = [item for item in ahead.steps if item.step.describe() == f"recreate Pod/{TWO}"]
    assert recreated.waits_for == (reason,)


def test_a_member_that_needs_manual_repair_stays_and_holds_back() -> None:
    unhealthy = REPLICA.but(tags={"waits_for_copy": "its history is another one"}, template=template(LARGE))
    ahead = ahead_of(make_cluster([LEADER, unhealthy], spec=LARGE, was=SMALL))
    assert [str(blocked) for blocked in ahead.blocked] == [
        f"recreate Pod/{ZERO} (the pod template changed: container postgres: resources) is held back: "
        f"{ONE} is not healthy"
    ]
    assert ahead.unforeseen == ()


def test_an_unapproved_operation_is_held_back() -> None:
    ahead = ahead_of(make_cluster([LEADER, REPLICA], extra=[operation("Restart", approved=False)]))
    [blocked] = ahead.blocked
    assert blocked.because == "waits for approval: set spec.approved to true"


def test_a_requested_operation_precedes_a_rolling_update() -> None:
    cluster = make_cluster([LEADER, REPLICA], spec=LARGE, was=SMALL, extra=[operation("Restart")])
    recreated = next(item for item in ahead_of(cluster).steps if item.step.describe().startswith("recreate"))
    assert recreated.waits_for == ("PostgresOperation wish goes first",)


def test_a_poolers_clients_notice_that_its_pods_are_replaced() -> None:
    pooler = {"enableConnectionPooler": True, "connectionPooler": {"mode": "session"}}
    other = {**pooler, "connectionPooler": {"mode": "transaction"}}
    impacts = {
        item.step.describe(): item.step.impact
        for item in ahead_of(make_cluster([LEADER], spec=other, was=pooler)).steps
    }
    assert impacts["apply Deployment/acid-demo-pooler"] == Impact.POOLER
    gone = ahead_of(make_cluster([LEADER], spec={}, was=pooler)).steps
    assert [item.step.describe() for item in gone if item.step.impact is Impact.POOLER] == [
        "delete Deployment/acid-demo-pooler"
    ]


def test_restarts_are_not_forecast_while_patroni_is_unreachable() -> None:
    cluster = make_cluster([LEADER, REPLICA], spec=LARGE, was=SMALL, patroni="no route to host")
    ahead = forecast(cluster.observed, cluster.config, NOW)
    assert [one.step.describe() for one in ahead.steps] == ["apply StatefulSet/acid-demo"]
    assert ahead.unforeseen == ("Patroni does not answer (no route to host): restarts and switchovers are not known",)


CONTENT = {"kind": "Pod", "objects": (), "step": Wait(reason="a test", seconds=1.0), "target": "18", "version": "18"}


def kinds(base: type[Step] = Step) -> Iterator[type[Step]]:
    """Every kind of step that has no kinds below it."""
    for kind in base.__subclasses__():
        below = list(kinds(kind))
        yield from below or [kind]


def any_step(kind: type[Step]) -> Step:
    step = object.__new__(kind)
    for field in fields(kind):
        value = CONTENT.get(field.name, "any") if field.default is MISSING else field.default
        object.__setattr__(step, field.name, value)
    return step


@pytest.mark.parametrize("kind", sorted(set(kinds()), key=lambda kind: kind.__name__))
def test_every_kind_of_step_has_its_effect(kind: type[Step]) -> None:
    """Field values do not matter here: an effect that fails on them exists."""
    cluster = make_cluster([LEADER, REPLICA])
    observed = replace(cluster.observed, catalogs=Catalogs(180000))
    world = World(observed, cluster.postgresql, cluster.config, NOW)
    try:
        take_effect(world, any_step(kind))
    except NotImplementedError:
        pytest.fail(f"a forecast knows nothing of {kind.__name__}; to fix: give it an effect in pgherd/forecast")
    except (AttributeError, KeyError, TypeError):
        return


def test_only_the_listed_steps_leave_the_model_unchanged() -> None:
    """A step without an effect is planned again in every pass, unless its operation moves on."""
    unchanged = set()
    for kind in set(kinds()) - {ForOperation, ForgetState, DrawLogin}:  # their content is a step, objects or a Secret
        cluster = make_cluster([LEADER, REPLICA])
        catalogs = LoginRefused("") if kind is SetSuperuserPassword else Catalogs(180000)
        observed = replace(cluster.observed, catalogs=catalogs)
        world = World(observed, cluster.postgresql, cluster.config, NOW)
        with suppress(AttributeError, KeyError, TypeError):
            take_effect(world, any_step(kind))
            if world.observed is observed:
                unchanged.add(kind.__name__)
    assert {kind.__name__ for kind in UNOBSERVED} == {
        "AbandonTransfer",
        "AdmitToPublicSchema",
        "EndMigration",
        "InstallHelpers",
        "RedirectSecrets",
        "ReloadMember",
    }
    assert unchanged == {"Wait", *(kind.__name__ for kind in UNOBSERVED)}


def test_objects_are_read_as_caches_read_them() -> None:
    assert {kind: resource_of(kind).view for kind in VIEWS} == VIEWS


def test_a_pooler_becomes_a_sidecar_and_back() -> None:
    """The Service moves once all its new pods exist. The objects that it no longer uses are removed afterwards."""
    own = {"enableConnectionPooler": True}
    beside = {**own, "connectionPooler": {"sidecar": True}}
    assert steps([LEADER, REPLICA], spec=beside, was=own) == [
        "1 apply StatefulSet/acid-demo",
        f"2 recreate Pod/{ONE}",
        f"3 switch over from {ZERO} to {ONE}",
        f"4 recreate Pod/{ZERO}",
        "5 apply Service/acid-demo-pooler",
        "6 delete Deployment/acid-demo-pooler",
        "6 delete PodDisruptionBudget/acid-demo-pooler",
    ]
    assert steps([LEADER, REPLICA], spec=own, was=beside) == [
        "1 create PodDisruptionBudget/acid-demo-pooler",
        "1 create Deployment/acid-demo-pooler",
        "2 apply Service/acid-demo-pooler",
        "3 apply StatefulSet/acid-demo",
        f"4 recreate Pod/{ONE}",
        f"5 switch over from {ZERO} to {ONE}",
        f"6 recreate Pod/{ZERO}",
    ]
