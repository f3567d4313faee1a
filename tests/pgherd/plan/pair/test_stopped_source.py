"""A standby is not promoted while the volumes of its stopped source have WAL that it lacks."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.key import Key
from pgherd.facts.patroni_state import LeaderPosition
from pgherd.facts.source import SourceCluster
from pgherd.observe.source_cluster import noted_stop
from pgherd.plan.pair.source_position import StoreSourcePosition
from pgherd.plan.planner import plan_cluster
from pgjobs.keys import SOURCE_HIBERNATED_AT
from pgjobs.writer import Record, as_patch
from tests.pgherd.plan.pair.pairs import CONFIRMED, OWN, answering
from tests.pgherd.plan.worlds import LEADER, STANDBY_LEADER, effects, make_cluster, seeing

PROMOTE = "promote the standby cluster"
WITHOUT_STREAM = STANDBY_LEADER.but(state="running")


def promotion(position, service="acid-source", stored="", leader=WITHOUT_STREAM, running_member=""):
    dynamic = {SECTION: {"host": "acid-source"}} | as_patch(Record(OWN, asks=True))
    was = {"standby": {"standby_host": "acid-source"}}
    metadata = {"annotations": CONFIRMED["annotations"] | ({SOURCE_HIBERNATED_AT: stored} if stored else {})}
    cluster = make_cluster([leader.but(position=1000)], spec={}, was=was, dynamic=dynamic, metadata=metadata)
    key = Key("far", "acid-source") if service else Key("", "")
    command = "pgherd wake acid-source" if position else ""
    source = SourceCluster(name=service, key=key, start_command=command, running_member=running_member)
    source = replace(source, stopped_at=position, noted_stop=noted_stop(stored))
    return plan_cluster(answering(seeing(cluster, source_cluster=source), source.without_answer("no route")))


@pytest.mark.parametrize("position", [None, LeaderPosition(1000, is_end=True), LeaderPosition(999)])
def test_a_standby_that_has_all_known_wal_is_promoted(position):
    assert PROMOTE in effects(promotion(position))


@pytest.mark.parametrize("is_end", [False, True])
def test_a_standby_that_lacks_wal_waits_for_the_user(is_end):
    made = promotion(LeaderPosition(1001, is_end))
    assert PROMOTE not in effects(made)
    (held,) = (one for one in made.blocked if one.what == "the promotion")
    assert held.needs_user
    assert held.because == (
        "acid-source was stopped with WAL up to 0/3E9, which acid-demo-0 has not received. To fix: "
        "pgherd wake acid-source -n far, wait until acid-demo streams from its primary, hibernate acid-source again, "
        "and run pgherd promote acid-demo; with --force, that command accepts the loss"
    )


def test_a_source_that_has_not_recorded_its_end_holds_the_promotion_back():
    """It crashed, or could not reach etcd. Its last position is then older than its last commits."""
    (held,) = (one for one in promotion(LeaderPosition(999, lacks_end=True)).blocked if one.what == "the promotion")
    assert held.needs_user
    assert "has not recorded where its commits end, so acid-demo-0 may lack some. To fix: pgherd wake" in held.because


def test_a_standby_of_the_replicas_is_told_to_follow_the_primary():
    made = promotion(LeaderPosition(1001), service="acid-source-repl.far")
    assert any("and pgherd set acid-demo standby.standby_host=acid-source.far," in one.because for one in made.blocked)


@pytest.mark.parametrize(
    ("stored", "is_held"),
    [
        ("1001", True),
        ("0 unknown", True),
        ("999 unknown", True),
        ("1000", False),
        ("", False),
        ("0/3E8", True),
        ("1000 x", True),
        pytest.param("9" * 5000, True, id="too long for int"),
    ],
)
def test_the_hold_outlives_the_source(stored, is_held):
    made = promotion(None, service="", stored=stored)
    assert (PROMOTE not in effects(made)) == is_held
    assert any("now deleted or lost. To fix: restore it" in one.because for one in made.blocked) == is_held


def test_a_later_hibernation_replaces_the_stored_position():
    assert PROMOTE in effects(promotion(LeaderPosition(1000, is_end=True), stored="999 unknown"))


@pytest.mark.parametrize(
    ("position", "around", "written"),
    [
        (LeaderPosition(1001, is_end=True), {}, ["1001"]),
        (LeaderPosition(999, lacks_end=True), {"stored": "5"}, ["999 unknown"]),
        (LeaderPosition(1001), {"stored": "1001"}, []),
        (LeaderPosition(1001), {"stored": "5", "running_member": "acid-source-0", "leader": STANDBY_LEADER}, []),
        (LeaderPosition(999, lacks_end=True), {"running_member": "acid-source-0"}, ["0 unknown"]),
        (LeaderPosition(1005, lacks_end=True), {"running_member": "acid-source-0", "stored": "0 unknown"}, []),
        (None, {"stored": "1001"}, []),
        (None, {"stored": "1001", "leader": STANDBY_LEADER}, [None]),
        (LeaderPosition(1001), {"stored": "1001", "leader": LEADER}, [None]),
    ],
)
def test_the_position_is_stored_from_the_hibernation_until_a_stream_or_a_promotion(position, around, written):
    steps = (step for section in promotion(position, **around).sections for step in section.steps)
    patches = (step.patch for step in steps if isinstance(step, StoreSourcePosition))
    assert [patch["metadata"]["annotations"][SOURCE_HIBERNATED_AT] for patch in patches] == written
