"""A source stops its writes as soon as its operator knows of a standby that was promoted in its place."""

from __future__ import annotations

import json

import pytest

from pgherd.desired.patroni.standby_section import SECTION, WITHOUT_SOURCE
from pgherd.facts.key import Key
from pgherd.facts.patroni_state import PatroniState, StateKey, StateObject
from pgherd.facts.source import Alive, Follower, Silent, SourceServer
from pgherd.plan.pair.right_to_write import Own, forced_promotion
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import PatchObject, StopWrites
from pgjobs.replication import TAG, Mode
from pgjobs.writer import Record, Successor, as_patch, record_in
from tests.pgherd.plan.pair.pairs import HERE, OWN, answering
from tests.pgherd.plan.statuses import conditions
from tests.pgherd.plan.worlds import LEADER, REPLICA, STANDBY_LEADER, effects, make_cluster, seeing

PROMOTED = Record("b", holder="b", partner=OWN, rival="acid-demo:5432", promoted_at=60, replaces=True)
SUCCESSOR = Follower(Key("default", "acid-b"), PROMOTED, is_standby=False, wants_writes=True)
REPLACED = {SECTION: WITHOUT_SOURCE} | as_patch(Record(OWN, replaced_by="acid-b"))


def steps(cluster, kind):
    return [step for section in plan_cluster(cluster).sections for step in section.steps if isinstance(step, kind)]


@pytest.mark.parametrize(
    ("follower", "own", "stops"),
    [
        pytest.param(SUCCESSOR, {}, True, id="replaced"),
        pytest.param(SUCCESSOR, as_patch(Record(OWN, holder=OWN, promoted_at=60)), True, id="a tie"),
        pytest.param(SUCCESSOR, as_patch(Record(OWN, holder=OWN, promoted_at=61)), False, id="promoted afterwards"),
        pytest.param(SUCCESSOR._replace(is_reviewed=True), {}, False, id="an accepted fork"),
        pytest.param(SUCCESSOR._replace(record=PROMOTED._replace(replaces=False)), {}, False, id="a forced fork"),
        pytest.param(SUCCESSOR._replace(has_same_data=False), {}, False, id="other data"),
        pytest.param(SUCCESSOR._replace(is_standby=True), {}, False, id="a standby again"),
    ],
)
def test_a_successor_of_the_same_operator(follower, own, stops):
    cluster = seeing(make_cluster([LEADER, REPLICA], dynamic=own), followers=(follower,))
    assert [record_in(step.patch).replaced_by for step in steps(cluster, StopWrites)] == ["acid-b"] * stops


@pytest.mark.parametrize(("text", "stops"), [(str(Successor("acid-b", 60)), True), ("acid-b", False)])
def test_a_successor_that_has_told_the_primary(text, stops):
    leader = LEADER.but(tags={TAG: {"mode": Mode.PRIMARY, "secondWriter": text}})
    assert len(steps(make_cluster([leader, REPLICA]), StopWrites)) == stops


@pytest.mark.parametrize("is_copy", [False, True], ids=["Kubernetes", "etcd"])
def test_members_that_do_not_answer_find_the_role_in_their_store(is_copy):
    cluster = make_cluster([LEADER], patroni="no member answers")
    stored = StateObject(StateKey.CONFIG, cluster.context.store.objects, "acid-demo-config", "uid", "7", None, is_copy)
    state = PatroniState(configuration={"ttl": 30}, objects=(stored,))
    found = steps(seeing(cluster, patroni_state=state, followers=(SUCCESSOR,)), PatchObject)
    found = [step for step in found if step.name == stored.name and step.resource_version == "7"]
    written = [json.loads(step.patch["metadata"]["annotations"]["config"]) for step in found]
    assert [(one["ttl"], one[SECTION]) for one in written] == [(30, WITHOUT_SOURCE)] * (not is_copy)


@pytest.mark.parametrize(
    "was", [{}, {"standby": {"standby_host": "acid-b"}}], ids=["never a standby", "once a standby"]
)
def test_it_stays_read_only_and_names_both_cures(was):
    cluster = answering(make_cluster([STANDBY_LEADER], spec={}, was=was, dynamic=REPLACED), Silent("no host"))
    made = plan_cluster(cluster)
    assert "promote the standby cluster" not in effects(made)
    (held,) = (one for one in made.blocked if one.needs_user)
    assert "--follow acid-b --force discards them here. To let both write, run pgherd promote" in held.because


def test_it_is_not_ready():
    assert conditions(STANDBY_LEADER, dynamic=REPLACED)["Ready"].startswith("False Replaced: acid-demo-0 is read-only")


@pytest.mark.parametrize(
    ("source", "replaces"), [(Silent("no route"), True), (Alive("refused"), False), (SourceServer(HERE, True), False)]
)
def test_a_forced_promotion_replaces_only_a_silent_source(source, replaces):
    assert forced_promotion(Own("b", True, True, None, source_address="a:5432"), source, 60).replaces == replaces
