"""Steps that lose a client's logical slot name it, and the status names the scheduled jobs that are off."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from pgherd.controllers.events import event_of
from pgherd.facts.observed import Observed
from pgherd.facts.replication import COPY_SWITCHES, Replication, Slot
from pgherd.facts.unknown import Unknown
from pgherd.forecast.forecast import forecast
from pgherd.history.recording import recorded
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
