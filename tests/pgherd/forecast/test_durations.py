"""How long steps take, and how long they pause writes."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from pgherd.forecast.durations import NOTHING_MEASURED, Durations, roughly
from pgherd.forecast.forecast import Forecast, forecast
from pgherd.history.durations import measured, pauses
from pgherd.history.ledger import Cause, Entry, Origin, RecordedStep, Request
from tests.pgherd.forecast.changes import LARGE, SMALL, version
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, make_cluster
from tests.support.kube.operation_objects import operation

FINISHED = operation("Reload", status={"phase": "Succeeded", "completionTime": "2026-03-01T00:00:00Z"})
LARGER = {"was": SMALL, "spec": LARGE}


def ahead(durations: Durations = NOTHING_MEASURED, **around: Any) -> Forecast:
    cluster = make_cluster([LEADER, REPLICA], **around)
    return forecast(cluster.observed, cluster.config, NOW, durations)


def test_an_upgrade_announces_its_pause() -> None:
    older = {"postgresql": {"version": "17"}}
    upgrade = ahead(spec=version(), was=older, extra=[FINISHED])
    assert upgrade.write_pause == 15
    assert upgrade.seconds > 60


def test_the_estimate_of_a_large_cluster_raises_the_pause():
    members = [LEADER.but(tags={"upgradePause": 240}), REPLICA]
    cluster = make_cluster(members, spec=version(), was={"postgresql": {"version": "17"}}, extra=[FINISHED])
    for earlier, expected in ((20, 240), (300, 300)):
        known = Durations({"StartUpgrade": earlier + 10}, {"StartUpgrade": earlier})
        upgrade = forecast(cluster.observed, cluster.config, NOW, known)
        assert upgrade.seconds > upgrade.write_pause == expected


def test_a_rebuild_takes_as_long_as_the_backup_did():
    members = [LEADER.but(tags={"archive": {"backup": "2026-03-01T00:00:00Z", "restore": 3600}}), REPLICA]
    cluster = make_cluster(members, extra=[operation("Rebuild", member="acid-demo-1")])
    assert 3600 < forecast(cluster.observed, cluster.config, NOW).seconds < 3700


def test_a_new_member_takes_as_long_as_the_backup_did():
    members = [LEADER.but(tags={"archive": {"backup": "2026-03-01T00:00:00Z", "restore": 3600}}), REPLICA]
    cluster = make_cluster(members, spec={"numberOfInstances": 3}, was={"numberOfInstances": 2})
    assert 3600 < forecast(cluster.observed, cluster.config, NOW).seconds < 3700


def test_an_upgrade_that_failed_early_does_not_shorten_the_next_forecast() -> None:
    def upgrade(seconds: float, paused: float, *, succeeded: bool) -> Entry:
        step = RecordedStep("a", "b", "StartUpgrade", NOW, "restart of the primary", seconds=seconds, paused=paused)
        return Entry(1, NOW, (Cause(Origin.OPERATION, request=Request("Upgrade", succeeded=succeeded)),), (step,))

    refused, complete = upgrade(4, 0, succeeded=False), upgrade(24, 8, succeeded=True)
    assert measured([refused]) == pauses([refused]) == {}
    assert measured([refused, complete]) == {"StartUpgrade": 24}
    assert pauses([refused, complete]) == {"StartUpgrade": 8}


def test_writes_pause_for_a_part_of_a_step() -> None:
    """Its end is recorded later, when the operator sees the cluster healthy again."""
    began = datetime.fromisoformat("2026-03-01T12:00:00+00:00")
    step = RecordedStep("a", "b", "Switchover", began, "switchover", ended=True, seconds=12.0, paused=1.9)
    failed = RecordedStep("a", "b", "Switchover", began, "switchover", ended=True, seconds=90.0, paused=80, failed="x")
    entries = [Entry(1, began, steps=(step, failed))]
    known = Durations(measured(entries), pauses(entries))
    assert known == Durations({"Switchover": 12.0}, {"Switchover": 1.9})
    assert ahead(known, **LARGER).write_pause == 1.9
    assert ahead(**LARGER).write_pause == 2


def test_the_time_of_a_scale_down_is_not_charged_to_other_applied_objects() -> None:
    annotated = {"spec": {"serviceAnnotations": {"stage": "test"}}, "was": {}}
    assert 0 < ahead(Durations({"Apply": 19.0}), **annotated).seconds == ahead(**annotated).seconds


def test_a_sentence_has_no_sign_for_less_than():
    assert [roughly(seconds) for seconds in (0.4, 2.2, 130)] == ["less than 1 s", "about 2 s", "about 2 min"]
