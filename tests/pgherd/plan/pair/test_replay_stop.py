"""A delayed standby is promoted only while its server runs with the requested stop."""

from __future__ import annotations

import pytest

from pgherd.facts.source import Silent
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.pair.pairs import CONFIRMED, answering
from tests.pgherd.plan.worlds import STANDBY_LEADER, effects, lines, make_cluster, plan

TIME = "2026-03-02T11:30:00+00:00"
DELAYED = {"numberOfInstances": 1, "standby": {"s3_wal_path": "s3://source", "delay": "4h"}}
STOPPING = {"numberOfInstances": 1, "standby": DELAYED["standby"] | {"stop_at": TIME}}
PATRONI = {
    "standby_cluster": {"restore_command": "x", "recovery_min_apply_delay": "4h", "delayed_by_manifest": True},
    "postgresql": {"pgherd": {"stop_at": TIME}},
}
CONCERNS = ("configuration", "role of the cluster", "end of the replay")


def leader(state="", time=TIME):
    stop = {"replayStop": {"time": time, "state": state, "replayed": "12:00"}} if state else {}
    return STANDBY_LEADER.but(tags={"settings": True, **stop})


@pytest.mark.parametrize("member", [leader(), leader("too late"), leader("stopped", "earlier"), STANDBY_LEADER])
def test_without_the_stop_nothing_is_promoted(member):
    assert effects(plan([member], spec=STOPPING, dynamic=PATRONI), *CONCERNS) == []
    promoting = plan([member], spec={"numberOfInstances": 1}, was=STOPPING, dynamic=PATRONI)
    assert effects(promoting, *CONCERNS) == []
    assert lines(promoting, *CONCERNS)[-1].startswith("the promotion is held back")


def test_a_new_stop_is_forecast_as_a_restart():
    planned = plan([leader()], spec=STOPPING, dynamic=PATRONI | {"postgresql": {"pgherd": {"stop_at": "earlier"}}})
    assert [step.impact for step in planned.effects if hasattr(step, "addresses")] == ["restart of a replica"]


def test_the_stop_outlasts_the_promotion():
    stopped = leader("stopped")
    cluster = make_cluster([stopped], spec={"numberOfInstances": 1}, was=STOPPING, dynamic=PATRONI, metadata=CONFIRMED)
    promoting = plan_cluster(answering(cluster, Silent("no host")))
    (patch,) = [step.patch for step in promoting.effects if hasattr(step, "addresses")]
    assert patch["standby_cluster"] is None
    assert list(patch["postgresql"]) == ["parameters"]
