"""Edits that pass every trial, and would still stop the database, are held back or named."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.client.views.untried import untried
from pgherd.desired.databases.databases import desired_databases
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.patroni.needed_parameters import InUse, lowered, still_needed
from pgherd.facts.trials import TrialResults
from pgherd.facts.unknown import Unknown
from pgherd.plan.explain.diagnosis import causes_of_all
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Impact
from tests.pgherd.plan.statuses import conditions
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, context, effects, make_cluster, plan

PRESENT = {"wal_level": "logical", "max_prepared_transactions": "5"}
USED = InUse(["a", "b", "c", "d", "feed"], ["feed"], prepared=2)
STRICT = {"synchronous_mode": True, "synchronous_mode_strict": True}


def server(**parameters: str) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": parameters}}


@pytest.mark.parametrize(
    ("name", "value", "used", "is_held"),
    [
        ("wal_level", "replica", USED, True),
        ("wal_level", "replica", None, True),
        ("wal_level", "replica", InUse(["a"], [], 0), False),
        ("max_replication_slots", "4", USED, True),
        ("max_replication_slots", "5", USED, False),
        ("max_replication_slots", "20", None, False),
        ("max_prepared_transactions", "1", USED, True),
        ("max_prepared_transactions", "2", USED, False),
    ],
)
def test_a_parameter_stays_while_it_may_be_needed(name: str, value: str, used: InUse | None, is_held: bool) -> None:
    assert (name in dict(still_needed(lowered(PRESENT, {name: value}), used))) is is_held


def test_a_needed_parameter_is_checked_again_and_delays_no_restart() -> None:
    member, was = LEADER.but(pending=(("max_connections", "100", "200"),)), server(wal_level="logical")
    cluster = make_cluster([member], spec=server(wal_level="replica"), was=was, dynamic=was)
    needed = dict(still_needed({"wal_level": "replica"}, USED))
    observed = replace(cluster.observed, trials=TrialResults(needed=needed))
    made = plan_cluster(replace(cluster, observed=observed, context=context(observed, cluster.config)))
    assert effects(made) == ["restart PostgreSQL in acid-demo-0"]
    assert "waiting until a parameter can be lowered" in [step.reason for step in made.steps]


@pytest.mark.parametrize("count", [1, 2])
def test_strict_mode_is_an_outage_of_a_single_member(count: int) -> None:
    members = (LEADER, REPLICA)[:count]
    impacts = [step.impact for step in plan(members, spec={"patroni": STRICT}, was={}).steps]
    assert (Impact.NO_STANDBY in impacts) is (count == 1)
    ready = conditions(*members, spec={"patroni": STRICT}, dynamic=STRICT)["Ready"]
    assert ready.startswith("False NoStandby") is (count == 1)


@pytest.mark.parametrize(("value", "impact"), [("on", Impact.READ_ONLY), ("off", Impact.RELOAD)])
def test_read_only_mode_applies_and_is_forecast(value: str, impact: Impact) -> None:
    made = plan([LEADER, REPLICA], spec=server(default_transaction_read_only=value), was={})
    assert {step.impact for step in made.steps} == {Impact.NONE, impact}


@pytest.mark.parametrize(("size", "count"), [("112GB", 1), ("1GB", 0)])
def test_larger_shared_buffers_are_not_tried(size: str, count: int) -> None:
    roomy = {"resources": {"limits": {"memory": "200Gi"}}}
    cluster = make_cluster([LEADER], spec=server(shared_buffers=size) | roomy, was=server(shared_buffers="1GB"))
    assert sum("shared_buffers" in one for one in untried(cluster.observed, cluster.context)) == count


@pytest.mark.parametrize(
    ("spec", "error", "field"),
    [
        (server(shared_preload_libraries="a, postgis"), 'could not access file "postgis"', "shared_preload_libraries"),
        ({"patroni": {"initdb": {"locale": "xx"}}}, 'invalid locale name "xx"', "spec.patroni.initdb.locale"),
    ],
)
def test_a_failed_start_names_the_field_that_it_quotes(spec: dict[str, Any], error: str, field: str) -> None:
    assert field in causes_of_all(make_cluster([CRASHING.but(ended=error)], spec=spec).observed)
    assert field not in causes_of_all(make_cluster([CRASHING.but(ended=error)]).observed)


def test_a_protected_owner_is_not_called_missing() -> None:
    ctx = make_cluster([LEADER], spec={"users": {"admin": []}, "databases": {"shop": "admin"}}).context
    (fault,) = desired_databases(ctx, desired_roles(ctx)).faults
    assert "protected_role_names" in fault.fix


def test_members_get_no_unusable_pooler_schema() -> None:
    was = {"connectionPooler": {"sidecar": True}}
    cluster = make_cluster([LEADER], spec={"connectionPooler": {"sidecar": True, "schema": "a-b"}}, was=was)
    assert [fault.path for fault in cluster.context.verdicts.refused_settings] == ["spec.connectionPooler.schema"]
    assert effects(plan_cluster(cluster), "pods") == []


@pytest.mark.parametrize(("state", "is_named"), [("stopped", True), ("stopping", False)])
def test_a_lingering_sidecar_is_named_although_the_kubelet_reports_nothing(state: str, is_named: bool) -> None:
    deleted = LEADER.but(pod="terminating", sidecars=("exporter",), annotations={"status": f'{{"state":"{state}"}}'})
    assert ("waits for container exporter to end" in conditions(deleted, patroni="refused")["Ready"]) is is_named


def test_first_access_rules_that_lock_out_the_operator_are_named() -> None:
    refused = {"catalogs": Unknown('no pg_hba.conf entry for host "127.0.0.1"'), "previous": "Creating"}
    rules = {"patroni": {"pg_hba": ["host all all 10.0.0.0/8 md5"]}}
    assert "add a line to spec.patroni.pg_hba" in conditions(LEADER, spec=rules, **refused)["Progressing"]
    assert "spec.patroni.pg_hba" not in conditions(LEADER, **refused)["Progressing"]
