"""Steps name the slots that they copy or lose. The status has the replicas' copies, and the jobs that are off."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from pgherd.controllers.events import event_of
from pgherd.desired.declared import declared_objects
from pgherd.desired.patroni.needed_parameters import InUse, still_needed
from pgherd.facts.databases.replication import COPY_SWITCHES, Replication, Slot
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.forecast.forecast import forecast
from pgherd.history.recording import recorded
from pgherd.plan.operations.leadership import switch_over
from pgherd.plan.operations.steps import Failover
from pgherd.plan.slot_effects import naming_slots
from pgherd.plan.slots import describe_wait_for_slots, slot_conditions, slots_needed_by
from pgherd.plan.status.isolation import isolation_conditions
from pgherd.plan.steps import Step
from pgjobs.keys import CLONE_UNTIL
from tests.pgherd.plan.worlds import LEADER, NOW, PREVIOUS, REPLICA, One, make_cluster, observed
from tests.support.kube.operation_objects import operation

LOGICAL = Slot("shop", "pgoutput")
LOSES = ", which loses the logical replication slot debezium (not in spec.patroni.slots)"
PENDING = (("max_connections", "100", "200"),)


def disturbing(members: Sequence[One], slot: Slot = LOGICAL, **around: Any) -> list[Step]:
    """Return the forecast's steps that clients notice."""
    cluster = make_cluster(members, **around)
    found = replace(cluster.observed, replication=Replication({"debezium": slot}))
    return [one.step for one in forecast(found, cluster.config, NOW).steps if one.step.impact.pauses_writes]


@pytest.mark.parametrize(
    ("members", "around"),
    [
        ([LEADER, REPLICA], {"extra": [operation("Switchover")]}),
        ([LEADER.but(template=PREVIOUS), REPLICA.but(template=PREVIOUS)], {}),
        ([LEADER.but(template=PREVIOUS)], {}),
        ([LEADER.but(pending=PENDING), REPLICA], {}),
    ],
    ids=["switchover", "rolling update", "single member", "restart"],
)
def test_forecast_events_and_history_name_a_lost_slot(members: Sequence[One], around: dict[str, Any]) -> None:
    (step,) = disturbing(members, **around)
    event, (line,) = event_of(step), recorded([step], NOW)
    assert step.describe().endswith(LOSES)
    assert event is not None
    assert LOSES in event.message
    assert LOSES in line.what


def test_slots_that_survive_are_not_named() -> None:
    members, declared = (
        [LEADER.but(template=PREVIOUS), REPLICA],
        {"debezium": {"database": "shop", "plugin": "pgoutput"}},
    )
    steps = disturbing(members, spec={"patroni": {"slots": declared}})
    steps += disturbing(members, replace(LOGICAL, synchronized=True))
    assert [step.describe() for step in steps] == ["switch over from acid-demo-0 to acid-demo-1"] * 2


def holding(member: One, *slots: str) -> One:
    return member.but(tags={"slots": {"current": list(slots)}})


def test_our_image_copies_a_slot_for_a_switchover_and_keeps_it_in_a_restart() -> None:
    (switchover,) = disturbing([holding(LEADER), holding(REPLICA)], extra=[operation("Switchover")])
    assert switchover.describe().endswith("acid-demo-1 has restarted to copy the logical replication slot debezium")
    (restart,) = disturbing([holding(LEADER).but(pending=PENDING), holding(REPLICA)])
    assert restart.describe() == "restart PostgreSQL in acid-demo-0"


def test_the_progress_of_a_switchover_names_the_copy() -> None:
    cluster = make_cluster([holding(LEADER), holding(REPLICA)], extra=[operation("Switchover")])
    cluster = replace(cluster, observed=replace(cluster.observed, replication=Replication({"debezium": LOGICAL})))
    (requested,) = cluster.observed.operations
    assert switch_over(cluster, requested).message.endswith("restarted to copy the logical replication slot debezium")


def condition(replica: One, slots: dict[str, Slot], **around: Any) -> tuple[bool | None, str, str]:
    (found,) = slot_conditions(
        replace(observed([holding(LEADER), replica], **around), replication=Replication(slots)), 0
    )
    return found.status, found.reason, found.message


@pytest.mark.parametrize(
    ("slot", "spec"),
    [
        (LOGICAL, {"patroni": {"slots": {"feed": {"database": "shop", "plugin": "pgoutput"}}}}),
        (replace(LOGICAL, synchronized=True, failover=True), {}),
    ],
    ids=["declared", "failover"],
)
def test_only_the_replica_proves_its_copy(slot: Slot, spec: dict[str, Any]) -> None:
    assert condition(holding(REPLICA, "feed"), {"feed": slot}, spec=spec) == (True, "SlotsExist", "")
    assert condition(REPLICA, {"feed": slot}, spec=spec)[:2] == (None, "NotChecked")
    status, reason, message = condition(holding(REPLICA), {"feed": slot}, spec=spec)
    assert (status, reason) == (False, "SlotNotCopied")
    assert message.startswith("the logical replication slot feed has no current copy on acid-demo-1")
    assert "turn on" not in message


def test_a_replica_that_does_not_stream_has_proved_no_copy() -> None:
    spec = {"patroni": {"slots": {"feed": {"database": "shop", "plugin": "pgoutput"}}}}
    unknown = None, "NotChecked", "the copies of the slots are not reported by acid-demo-1"
    for state in ("running", "starting", "creating replica", "stopped"):
        assert condition(holding(REPLICA).but(state=state), {"feed": LOGICAL}, spec=spec) == unknown
    never_leads = REPLICA.but(state="stopped", tags={"nofailover": True})
    assert condition(never_leads, {"feed": LOGICAL}, spec=spec)[0] is True
    alone = replace(observed([holding(LEADER)], spec=spec), replication=Replication({"feed": LOGICAL}))
    assert [slot_conditions(alone, missing_pods)[0].status for missing_pods in (0, 1)] == [True, None]


@pytest.mark.parametrize("found", [Replication({"feed": LOGICAL}), Unknown("no answer")], ids=["read", "not read"])
def test_a_switchover_needs_the_copy_of_a_declared_slot(found: Replication | Unknown) -> None:
    dynamic = {"slots": {"feed": {"database": "shop", "plugin": "pgoutput"}, "standby": {"type": "physical"}}}
    for replica, needed in ((holding(REPLICA, "feed"), []), (holding(REPLICA), ["feed"]), (REPLICA, ["feed"])):
        cluster = replace(observed([holding(LEADER), replica], dynamic=dynamic), replication=found)
        assert slots_needed_by(cluster, "acid-demo-1") == needed


def test_the_wait_of_a_replica_without_its_copy_is_explained() -> None:
    assert describe_wait_for_slots(observed([holding(REPLICA)])) == ""
    message = describe_wait_for_slots(observed([REPLICA.but(tags={"waits_for_slots": ["feed"]})]))
    assert message.startswith("acid-demo-0 has no copy of the logical replication slot feed, so it waits for the")
    assert message.endswith("pgherd failover acid-demo --to acid-demo-0")


def test_a_cluster_without_a_primary_also_names_the_slots_of_clients() -> None:
    dynamic = {"client_slots": {"own": "present", "native": "present"}}

    def without_primary(replica: One) -> Observed:
        return replace(observed([replica], dynamic=dynamic), replication=Unknown("no answer"))

    waiting = without_primary(REPLICA.but(tags={"waits_for_slots": ["feed"], "slots": {"current": ["native"]}}))
    assert "no copy of the logical replication slots feed, own, so" in describe_wait_for_slots(waiting)
    assert "slots feed, own. If it takes over" in slot_conditions(waiting, 1)[0].message
    (found,) = slot_conditions(without_primary(holding(REPLICA, "native")), 1)
    assert found.message == "slots are not read: no answer; a failover loses the logical replication slot own"


def test_a_failover_names_the_slot_that_it_gives_up() -> None:
    dynamic = {"slots": {"feed": {"database": "shop", "plugin": "pgoutput"}}}
    step = Failover(reason="requested", member="acid-demo-0", address="10.0.0.1")
    waiting = observed([REPLICA.but(state="running", tags={"waits_for_slots": ["feed"]})], dynamic=dynamic)
    assert naming_slots(waiting, step).describe().endswith(", which can lose the logical replication slot feed")
    (found,) = slot_conditions(waiting, 1)
    assert (found.status, found.reason) == (False, "SlotNotCopied")
    assert found.message.endswith("slot feed. If it takes over, the unread changes are lost")
    with_copy = observed([holding(REPLICA, "feed").but(state="running")], dynamic=dynamic)
    assert naming_slots(with_copy, step).describe() == "fail over to acid-demo-0"


def test_the_lost_slot_of_a_client_is_reported() -> None:
    dynamic = {"client_slots": {"own": "lost"}, "lost_slots": {"own": "noon"}}
    status, reason, message = condition(holding(REPLICA), {}, dynamic=dynamic)
    assert (status, reason) == (False, "SlotLost")
    assert message.startswith("slot own: the slot was lost at noon")
    assert message.endswith("--set lost_slots.own=null")
    assert condition(holding(REPLICA), {"own": replace(LOGICAL, invalidated=True)})[:2] == (False, "SlotLost")


def test_a_fix_that_removes_a_declared_object_is_an_edit() -> None:
    spec = {
        "databases": {"shop": "shop"},
        "users": {"shop": []},
        "databaseOptions": {"shop": {"extensions": ["hstore"]}},
        "preparedDatabases": {"prod": {"extensions": {"citext": "public"}}},
        "patroni": {"slots": {"feed": {"database": "shop", "plugin": "pgoutput"}}},
        "streams": [{"applicationId": "app", "database": "shop", "tables": {"outbox": {"eventType": "a"}}}],
    }
    tenant = {"namespace": "team", "name": "blog", "database": "blog", "state": "Served"}
    cluster = make_cluster([LEADER], spec=spec, status={"tenants": [tenant]})
    declared = declared_objects(cluster.context, cluster.observed.resource)
    assert declared.slots == {"feed": "remove feed from spec.patroni.slots", "fes_shop_app": "remove spec.streams[0]"}
    uses = [("shop", "hstore"), ("prod", "citext"), ("blog", "citext"), ("shop", "citext")]
    assert [declared.removal_of_extension(*use, "drop it") for use in uses] == [
        "remove hstore from spec.databaseOptions.shop.extensions, and then drop it",
        "remove citext from spec.preparedDatabases.prod.extensions, and then drop it",
        "remove citext from spec.extensions of PostgresDatabase team/blog if it is listed there, and then drop it",
        "drop it",
    ]
    ((_, fault),) = still_needed({"wal_level": "replica"}, InUse(["feed"], ["feed"], 0), declared)
    assert str(fault).endswith("to change it, remove feed from spec.patroni.slots")


def with_pg_cron(*, runs: bool, **around: Any) -> Observed:
    return replace(observed([LEADER], **around), replication=Replication(schedulers=("pg_cron",), runs_jobs=runs))


def test_jobs_that_are_off_are_named_with_the_field() -> None:
    (off,) = isolation_conditions(with_pg_cron(runs=False), {})
    assert off.message == "the jobs of pg_cron are off. To run them: pgherd set acid-demo enableScheduledJobs=true"
    (temporary,) = isolation_conditions(with_pg_cron(runs=False, metadata={"annotations": {CLONE_UNTIL: ""}}), {})
    assert temporary.message == "the jobs of pg_cron are off in a temporary clone"


def test_the_parameters_of_a_copy_on_spilo_are_accepted_and_named() -> None:
    spec = {"postgresql": {"version": "17", "parameters": COPY_SWITCHES}}
    assert not make_cluster([LEADER], spec=spec).context.verdicts.refused_settings
    (off,) = isolation_conditions(with_pg_cron(runs=False, spec=spec), {})
    assert "enableScheduledJobs=true, and remove cron.launch_active_jobs, " in off.message


def test_jobs_are_reported_as_they_are_not_as_desired() -> None:
    assert isolation_conditions(with_pg_cron(runs=True, spec={"clone": {"cluster": "acid-old"}}), {}) == ()
    (ignored,) = isolation_conditions(with_pg_cron(runs=True, spec={"enableScheduledJobs": False}), {})
    assert (ignored.status, ignored.reason) == (False, "JobsRun")


def test_the_condition_outlasts_an_unreachable_primary() -> None:
    """It makes the operator read the primary again."""
    silent = replace(observed([LEADER]), replication=Unknown("no answer"))
    assert isolation_conditions(silent, {}) == ()
    (kept,) = isolation_conditions(silent, {"conditions": [{"type": "Isolated"}]})
    assert kept.status is None
