"""The slot, the condition ``Ready`` and the obstacles of a pair, at each point of a switch."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.cli.role_obstacle import STALLED_AFTER, ObstacleLimit
from pgherd.desired.patroni.standby_section import SECTION, SLOT
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.source import Alive, Partner, Silent, Source, SourceCluster, SourceServer, Stopped
from pgherd.plan.cluster import Cluster
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.plan.steps import PatchDynamicConfiguration
from pgjobs.writer import SILENCE, ZERO, Record, as_patch, record_in
from tests.pgherd.plan.pair.pairs import HERE, OWN, answering
from tests.pgherd.plan.statuses import NOW, told
from tests.pgherd.plan.worlds import LEADER, STANDBY_LEADER, make_cluster, seeing

OTHER = Key("default", "acid-b")
SLOTS = {"slots": {"twin": {"type": "physical"}}}
ALONE = {"numberOfInstances": 1}
DECLARES, STANDBY = {**ALONE, "patroni": SLOTS}, {"standby": {"standby_host": OTHER.name}}
FOLLOWS = {"host": OTHER.name, "create_replica_methods": ["basebackup_fast_xlog"]}
DEMOTED = Record(OWN, 1, OWN, HERE.end, partner="other", slot="twin")
REPLACED = DEMOTED._replace(turn=2, holder="other")
FOLLOWER = SourceServer(HERE, record=Record("other"), follows=True, slot="twin")
WRITER = SourceServer(HERE, accepts_writes=True, record=Record("other", 2, "other"))


def beside(cluster: Cluster, partner: Partner | None, source: Source = NOT_ASKED) -> Cluster:
    managed = SourceCluster(name=OTHER.name, key=OTHER, uid="other") if partner else SourceCluster()
    return answering(seeing(cluster, partner=partner, source_cluster=managed), source)


def demoted(record: Record, section: dict[str, Any] = FOLLOWS, **around: Any) -> Cluster:
    around = {"spec": DECLARES | STANDBY, **around}
    return make_cluster([STANDBY_LEADER], dynamic={SECTION: section, **SLOTS, **as_patch(record)}, **around)


def patches(cluster: Cluster) -> list[dict[str, Any]]:
    return [dict(one.patch) for one in plan_cluster(cluster).steps if isinstance(one, PatchDynamicConfiguration)]


def slot_changes(cluster: Cluster) -> dict[str, Any]:
    return {key: patch[key] for patch in patches(cluster) for key in ("slots", SECTION) if key in patch}


def status(cluster: Cluster) -> dict[str, Any]:
    previous = {"PostgresClusterStatus": "Running", "observedGeneration": 1}
    return derive_status(StatusFacts(cluster.observed, plan_cluster(cluster), 1, (), previous=previous), NOW)


@pytest.mark.parametrize(("used", "noted"), [("twin", "twin"), ("made_in_sql", ""), ("", "")])
def test_a_demotion_notes_the_slot_of_its_standby(used: str, noted: str) -> None:
    dynamic = SLOTS | as_patch(Record(OWN, holder=OWN))
    cluster = make_cluster([LEADER], spec=DECLARES | STANDBY, was=DECLARES, dynamic=dynamic)
    (patch,) = (one for one in patches(answering(cluster, replace(FOLLOWER, slot=used))) if SECTION in one)
    assert record_in(patch).slot == noted


@pytest.mark.parametrize("record", [DEMOTED, REPLACED._replace(watches=True)], ids=["demoted", "handed over"])
def test_the_slot_stays_until_the_standby_is_promoted(record: Record) -> None:
    assert slot_changes(beside(demoted(record), Partner(OTHER, follows=True, slots=frozenset({"twin"})))) == {}


@pytest.mark.parametrize(
    ("partner", "uses"),
    [
        (Partner(OTHER, slots=frozenset({"twin"})), {SECTION: {SLOT: "twin"}}),
        (Partner(OTHER), {}),
        (None, {}),
    ],
    ids=["exists", "not yet", "elsewhere"],
)
def test_the_previous_source_drops_its_slot_and_uses_only_one_that_exists(partner: Partner | None, uses: Any) -> None:
    assert slot_changes(beside(demoted(REPLACED), partner)) == {"slots": {"twin": None}, **uses}


@pytest.mark.parametrize(
    ("partner", "has", "change"),
    [
        (Partner(OTHER, follows=True, needed_slot="twin"), False, SLOTS),
        (Partner(OTHER, follows=True, needed_slot="twin"), True, {}),
        (Partner(OTHER, is_known=False), True, {}),
        (Partner(OTHER), True, {"slots": {"twin": None}}),
        (None, True, {"slots": {"twin": None}}),
    ],
    ids=["new", "needed", "unknown", "promoted", "deleted"],
)
def test_the_new_source_has_the_slot_while_it_is_needed(partner: Partner | None, has: bool, change: Any) -> None:
    dynamic = as_patch(Record(OWN, 2, OWN, partner="other")) | (SLOTS if has else {})
    cluster = make_cluster([LEADER], spec=ALONE, was=DECLARES if has else ALONE, dynamic=dynamic)
    assert slot_changes(beside(cluster, partner)) == change


@pytest.mark.parametrize(
    ("record", "partner", "source", "cure"),
    [
        (DEMOTED, Partner(OTHER, follows=True), NOT_ASKED, "run pgherd promote acid-b to complete the switch"),
        (DEMOTED, None, Alive("login refused"), "remove the source's spec.standby to complete the switch"),
        (Record(OWN), Partner(OTHER, follows=True), NOT_ASKED, "run pgherd promote acid-demo to complete the switch"),
        (DEMOTED, Partner(OTHER, follows=True, asks=True), FOLLOWER, "If this lasts, see pgherd status acid-b"),
        (DEMOTED, Partner(OTHER, follows=True), WRITER, ""),
        (DEMOTED._replace(end=ZERO), None, Alive("login refused"), ""),
        (REPLACED, Partner(OTHER), NOT_ASKED, ""),
        (Record(OWN), None, NOT_ASKED, ""),
    ],
)
def test_two_standbys_of_each_other_are_not_ready(
    record: Record, partner: Partner | None, source: Source, cure: str
) -> None:
    ready = told(status(beside(demoted(record), partner, source)))["Ready"]
    assert ready.startswith("False SwitchIncomplete: neither" if cure else "True PrimaryUp")
    assert cure in ready


def promotion(source: Source) -> dict[str, Any]:
    """Return the resource of a standby that waits for its promotion."""
    cluster = answering(demoted(Record(OWN, asks=True), spec=DECLARES, was=DECLARES | STANDBY), source)
    written = status(cluster)
    return {
        "metadata": {"name": "acid-demo", "generation": written["observedGeneration"]},
        "spec": {},
        "status": written,
    }


@pytest.mark.parametrize(
    ("source", "seconds", "obstacle"),
    [
        (WRITER, 15, "accepts writes, so the clusters would diverge"),
        (Stopped("no route"), 15, "has not recorded where its commits end"),
        (FOLLOWER, STALLED_AFTER, "has not handed over the right to write yet"),
        (Alive("login refused"), STALLED_AFTER, "may still accept writes"),
        (Silent("no route", may_archive=True), STALLED_AFTER, "has not been silent"),
    ],
)
def test_a_command_ends_with_the_obstacle(source: Source, seconds: float, obstacle: str) -> None:
    resource, limit = promotion(source), ObstacleLimit(patience=15)
    limit.check(resource, 0)
    limit.check(resource, seconds - 1)
    with pytest.raises(PgherdError, match=f"acid-demo: the promotion is held back: .*{obstacle}"):
        limit.check(resource, seconds)


def test_a_command_outlasts_a_silence_and_a_replay() -> None:
    silent, behind, limit = promotion(Silent("no route")), promotion(FOLLOWER), ObstacleLimit(patience=0)
    for now in (0, SILENCE + 30):
        limit.check(silent, now)
    for position in range(5):
        limit.check(behind, 1000 + position * (STALLED_AFTER - 1), position)
    with pytest.raises(PgherdError):
        limit.check(behind, 1000 + 5 * STALLED_AFTER, 4)
