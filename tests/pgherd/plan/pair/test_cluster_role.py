"""The steps and cures with which a standby is promoted, and a primary becomes a standby."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.source import Alive, Server, Silent, Source, SourceServer
from pgherd.forecast.forecast import forecast
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.cluster_role import demote
from pgherd.plan.operations.restore import PREPARE
from pgherd.plan.pair.observation import poll_interval
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import PatchDynamicConfiguration
from pgjobs.replication import TAG, Cause, Mode, Stage
from pgjobs.writer import ZERO, Position, Record, as_patch, record_in, version
from tests.pgherd.plan.pair.pairs import CONFIRMED, HERE, OWN, answering
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, STANDBY_LEADER, One, effects, lines, make_cluster
from tests.support.kube.operation_objects import operation

CONCERN = "role of the cluster"
STANDBY = {"standby": {"standby_host": "acid-source"}}
FOLLOWS = {SECTION: {"host": "acid-source", "create_replica_methods": ["basebackup_fast_xlog"]}}
FURTHER, PROMOTED = HERE._replace(lsn=HERE.lsn + 24), Position(7, 2, 950, ((1, 900),))
PRIMARY = SourceServer(HERE, accepts_writes=True)
FOLLOWER = SourceServer(HERE, record=Record("source"), follows=True)
HAS_GIVEN = SourceServer(HERE, record=Record("source", 1, OWN, HERE.end), follows=True)
ASKING = Record(OWN, asks=True)
DEMOTED = Record(OWN, holder=OWN, end=None, witnesses=("acid-demo-1",))


def asking(source: Source, record: Record = ASKING, **around: Any) -> Cluster:
    dynamic = FOLLOWS | as_patch(record)
    return answering(make_cluster([STANDBY_LEADER], spec={}, was=STANDBY, dynamic=dynamic, **around), source)


def standby(source: Source, record: Record, **around: Any) -> Cluster:
    members, dynamic = [STANDBY_LEADER, REPLICA], FOLLOWS | as_patch(record)
    return answering(make_cluster(members, spec=STANDBY, dynamic=dynamic, **around), source)


def told(cluster: Cluster) -> list[str]:
    return [line for line in lines(plan_cluster(cluster), CONCERN) if not line.startswith("record who may write")]


def stored(cluster: Cluster) -> Record | None:
    """Return the record that the plan stores, on the condition that the observed one is unchanged."""
    steps = [step for one in plan_cluster(cluster).sections if one.concern == CONCERN for step in one.steps]
    (patch,) = (step for step in steps if isinstance(step, PatchDynamicConfiguration))
    assert patch.expects == version(cluster.observed.dynamic)
    return record_in(patch.patch)


def test_a_standby_that_cannot_catch_up_is_not_told_to_stop_its_source() -> None:
    fault = {"stage": Stage.RECEIVE, "cause": Cause.WAL_MISSING, "since": 1}
    leader = STANDBY_LEADER.but(state="running", tags={TAG: {"mode": Mode.STREAM, "fault": fault}})
    cluster = make_cluster([leader], spec={}, was=STANDBY, dynamic=FOLLOWS | as_patch(ASKING))
    (held,) = told(answering(cluster, PRIMARY))
    assert "acid-source no longer has the WAL that this cluster needs" in held


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        (PRIMARY, "acid-source accepts writes, so the clusters would diverge"),
        (FOLLOWER, "acid-source has not handed over the right to write yet"),
        (SourceServer(HERE), "acid-source is in recovery, but does not stream from this cluster"),
        (replace(HAS_GIVEN, position=FURTHER), "the last WAL of acid-source has not arrived"),
        (replace(HAS_GIVEN, position=HERE._replace(identifier=8)), "acid-source has the data of another cluster"),
        (Alive("login refused"), "acid-source may still accept writes (login refused). To fix: repair its login"),
        (Silent("no route", may_archive=True), "acid-source may still write: its archive has not been silent"),
        (NOT_ASKED, "acid-source may still accept writes"),
    ],
)
def test_a_standby_whose_source_is_alive_stays_a_standby(source: Source, reason: str) -> None:
    (held,) = told(asking(source, metadata=CONFIRMED))
    assert held.startswith(f"the promotion is held back: {reason}")
    assert held.endswith("pgherd promote acid-demo --force skips this check")


@pytest.mark.parametrize("source", [HAS_GIVEN, SourceServer(HERE, follows=True)], ids=["handed over", "released"])
def test_a_standby_is_promoted_with_the_end_of_its_source(source: Source) -> None:
    assert told(asking(source)) == [
        "promote the standby cluster (spec.standby was removed from the manifest)",
        "wait (the role of the cluster changes)",
    ]
    record = stored(asking(source))
    assert (record.holder, record.end, record.rival) == (OWN, HERE.end, "")


def test_silence_counts_from_its_first_observation() -> None:
    first = asking(Silent("no route"))
    now = int(first.now.timestamp())
    assert stored(first).silent_since == now
    (held,) = told(asking(Silent("no route"), ASKING._replace(silent_since=now - 89)))
    assert "acid-source is silent since" in held
    lost = asking(Silent("no route"), ASKING._replace(silent_since=now - 90))
    assert told(lost)[0].startswith("promote the standby cluster")
    assert stored(lost).rival == "acid-source:5432"
    assert stored(asking(Alive("login refused"), ASKING._replace(silent_since=now - 90))) == ASKING


def test_the_confirmation_of_a_loss_ends_with_a_sign_of_life() -> None:
    assert told(asking(Silent("no route"), metadata=CONFIRMED))[0].startswith("promote the standby cluster")
    refuted = stored(asking(Alive("login refused"), metadata=CONFIRMED))
    assert "is silent since" in told(asking(Silent("no route"), refuted, metadata=CONFIRMED))[0]


def test_a_standby_of_an_archive_keeps_its_pods_until_it_is_promoted() -> None:
    """The operator cannot log in there, because the passwords are the source's."""
    was, dynamic = {"standby": {"s3_wal_path": "s3://bucket/wal"}}, {SECTION: {"restore_command": "fetch"}}
    cluster = make_cluster(
        [STANDBY_LEADER], spec={"numberOfInstances": 1}, was=was, dynamic=dynamic, metadata=CONFIRMED
    )

    def planned(source: Source) -> list[str]:
        return effects(plan_cluster(replace(cluster, observed=replace(cluster.observed, source=source))))

    assert planned(Silent("no host", may_archive=True)) == []
    assert planned(Silent("no host")) == ["promote the standby cluster"]


def test_a_manually_demoted_cluster_stays_a_standby() -> None:
    """It was set by hand or by variables: no manifest had the section."""
    cluster = make_cluster([STANDBY_LEADER], dynamic=FOLLOWS)
    assert told(cluster) == []
    assert stored(cluster) == Record(OWN)


def test_a_settled_standby_is_neither_patched_nor_polled() -> None:
    cluster = standby(NOT_ASKED, Record(OWN, 1, "source", HERE.end))
    assert lines(plan_cluster(cluster), CONCERN) == []
    assert poll_interval(cluster.observed, cluster.context) is None


def test_a_copied_record_protects_commits_but_gives_no_right() -> None:
    copied = Record("original", 3, "original", HERE.end, partner="source")
    assert stored(standby(NOT_ASKED, copied)) == Record(OWN, 3, end=HERE.end)
    assert "has not handed over" in told(asking(FOLLOWER, copied))[0]


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        (NOT_ASKED, "cannot verify that acid-source replicates from this cluster"),
        (SourceServer(PROMOTED, accepts_writes=True), "acid-source also accepts writes, so this cluster's writes"),
        (
            replace(FOLLOWER, record=Record("source", end=FURTHER.end)),
            "acid-source has commits that this cluster lacks",
        ),
        (replace(FOLLOWER, record=Record("source", holder="source")), "acid-source still claims the right to write"),
        (replace(FOLLOWER, follows=False), "acid-source does not stream from this cluster's primary"),
        (replace(FOLLOWER, position=HERE._replace(identifier=8)), "acid-source has the data of another cluster"),
        (replace(FOLLOWER, position=HERE._replace(lsn=0)), "acid-source is 1073741824 bytes of WAL behind"),
    ],
)
def test_a_primary_keeps_its_writes_while_the_source_cannot_take_over(source: Source, reason: str) -> None:
    dynamic = as_patch(Record(OWN, holder=OWN))
    (held,) = told(answering(make_cluster([LEADER, REPLICA], spec=STANDBY, was={}, dynamic=dynamic), source))
    assert held.startswith(f"following acid-source is held back: {reason}")


def test_a_primary_becomes_the_standby_of_its_own_standby() -> None:
    """No pod is recreated, because the source's address goes to Patroni."""
    first = stored(answering(make_cluster([LEADER, REPLICA], spec=STANDBY, was={}), FOLLOWER))
    assert first == Record(OWN, holder=OWN, partner="source")
    cluster = answering(make_cluster([LEADER, REPLICA], spec=STANDBY, was={}, dynamic=as_patch(first)), FOLLOWER)
    assert effects(plan_cluster(cluster)) == ["apply StatefulSet/acid-demo", "become a standby of acid-source"]
    assert stored(cluster) == Record(OWN, 0, OWN, None, partner="source", witnesses=("acid-demo-0",))


def test_a_forecast_continues_after_the_demotion() -> None:
    spec = STANDBY | {"env": [{"name": "NEW", "value": "1"}]}
    cluster = answering(make_cluster([LEADER, REPLICA], spec=spec, was={}), FOLLOWER)
    result = forecast(cluster.observed, cluster.config, cluster.now)
    steps = [item.step.describe() for item in result.changes]
    assert steps.count("become a standby of acid-source") == 1
    assert any("acid-demo-1" in step for step in steps[steps.index("become a standby of acid-source") :])
    assert (result.blocked, result.unforeseen) == ((), ())


def test_the_right_is_handed_over_with_the_end_of_the_last_primary() -> None:
    cluster = standby(replace(FOLLOWER, record=Record("source", 4, asks=True)), DEMOTED)
    assert told(cluster) == ["hand the right to write to acid-source (acid-source asks for it, or has it already)"]
    assert stored(cluster) == Record(OWN, 5, "source", HERE.end, watches=True, partner="source")

    def with_last_primary(server: Server | None) -> Cluster:
        answers = {"acid-demo-0": Server(HERE, replayed=HERE.lsn)} | ({"acid-demo-1": server} if server else {})
        return replace(cluster, observed=replace(cluster.observed, servers=answers, source=FOLLOWER))

    for unfinished in (with_last_primary(None), with_last_primary(Server(FURTHER))):
        assert "the last commits may be only on acid-demo-1. To fix: start it" in told(unfinished)[0]
    (switchover,) = told(with_last_primary(Server(FURTHER, replayed=FURTHER.lsn)))
    assert "only acid-demo-1 has this cluster's last commits" in switchover


def test_another_source_reaches_a_running_standby() -> None:
    moved = {"standby": {"standby_host": "acid-other", "standby_port": "5433"}}
    cluster = make_cluster([STANDBY_LEADER], spec=moved, was=STANDBY, dynamic=FOLLOWS)
    assert effects(plan_cluster(cluster), "configuration") == [
        "patch dynamic configuration (standby_cluster.host, standby_cluster.port)"
    ]


def forced_demotion(
    members: list[One], source: Source, status: dict[str, Any] | None = None, **around: Any
) -> list[str]:
    cluster = make_cluster(members, spec=STANDBY, was={}, extra=[operation("Demote", status=status)], **around)
    return lines(plan_cluster(answering(cluster, source)), "operations")


@pytest.mark.parametrize("position", [HERE._replace(identifier=8), FURTHER], ids=["other data", "same timeline"])
def test_force_does_not_demote_a_cluster_that_would_never_start_again(position: Position) -> None:
    (refused,) = forced_demotion([LEADER], SourceServer(position, accepts_writes=True))
    assert "Failed" in refused
    assert "save the rows that you need, delete this cluster with pgherd delete, and recreate it" in refused


@pytest.mark.parametrize(("action", "member", "spec"), [("Demote", LEADER, {}), ("Promote", STANDBY_LEADER, STANDBY)])
@pytest.mark.parametrize(("generation", "expected"), [(2, "Pending"), (1, "Failed")])
def test_a_forced_change_waits_for_the_manifest(
    action: str, member: One, spec: dict[str, Any], generation: int, expected: str
) -> None:
    """The command changes the manifest first, but the operator may see the operation first."""
    request = operation(action)
    request["spec"]["manifestGeneration"] = generation
    step = lines(plan_cluster(make_cluster([member], spec=spec, extra=[request])), "operations")[0]
    assert expected in step
    assert ("generation 2" if expected == "Pending" else "spec.standby") in step


def test_a_forced_demotion_succeeds_only_once_the_cluster_replicates() -> None:
    promoted = SourceServer(PROMOTED, accepts_writes=True)
    assert any(line.startswith("become a standby of acid-source") for line in forced_demotion([LEADER], promoted))
    rewinding = STANDBY_LEADER.but(state="running")
    assert "is not replicating from its source yet" in forced_demotion([rewinding], NOT_ASKED, dynamic=FOLLOWS)[0]
    assert "Succeeded" in forced_demotion([STANDBY_LEADER], NOT_ASKED, dynamic=FOLLOWS)[0]


def test_a_forced_demotion_of_a_standby_allows_its_rewind() -> None:
    source = SourceServer(PROMOTED, accepts_writes=True)
    cluster = standby(source, Record(OWN, 1, "source", HERE.end), extra=[operation("Demote")])
    (request,) = cluster.observed.operations
    (step,) = demote(cluster, request).act
    assert record_in(step.patch) == Record(OWN, 1, "source", ZERO, forced_at=int(NOW.timestamp()) - 30)


@pytest.mark.parametrize(
    ("source", "timeline", "outcome"),
    [
        (SourceServer(PROMOTED, accepts_writes=True), 1, "is not replicating"),
        (SourceServer(PROMOTED, accepts_writes=True), 2, "Succeeded"),
        (FOLLOWER, 1, "Succeeded"),
    ],
)
def test_a_forced_demotion_waits_for_the_rewind(source: SourceServer, timeline: int, outcome: str) -> None:
    """PostgreSQL reports `streaming` while it asks for WAL, even if the source then refuses."""
    cluster = make_cluster([LEADER], spec=STANDBY, was={}, extra=[operation("Demote")])
    (request,) = cluster.observed.operations
    (begun,) = demote(answering(cluster, source), request).steps
    status = {"phase": "Running", "steps": [{"name": begun.name, "before": begun.before}]}
    assert outcome in forced_demotion([STANDBY_LEADER.but(timeline=timeline)], NOT_ASKED, status, dynamic=FOLLOWS)[0]


@pytest.mark.parametrize(("source", "is_said"), [(Silent("no such host"), True), (FOLLOWER, False)])
def test_a_preview_that_cannot_ask_the_source_says_that_writes_may_stop(source: Source, is_said: bool) -> None:
    cluster = answering(make_cluster([LEADER], spec=STANDBY, was={}), source)
    unforeseen = forecast(cluster.observed, cluster.config, cluster.now).unforeseen
    assert any("writes stop at once" in sentence for sentence in unforeseen) is is_said


@pytest.mark.parametrize(("stage", "phase", "waits"), [("Preparing", "Failed", False), ("Switching", "Running", True)])
def test_a_demotion_and_a_restore_in_place_never_overlap(stage: str, phase: str, waits: bool) -> None:
    """The restore gives way until its point of no return, and the demotion after it."""
    step = {"name": PREPARE, "startTime": "2026-03-02T11:59:50Z", "before": {"member": "acid-demo-0"}}
    status = {"phase": "Running", "stage": stage, "startTime": step["startTime"], "steps": [step]}
    request = operation("Restore", status=status, at="latest")
    dynamic = as_patch(Record(OWN, holder=OWN))
    cluster = make_cluster([LEADER, REPLICA], spec=STANDBY, was={}, dynamic=dynamic, extra=[request], paused=waits)
    cluster = answering(cluster, FOLLOWER)
    written = lines(plan_cluster(cluster), "operations")[0]
    assert phase in written
    assert ("spec.standby was added" in written) != waits
    assert any(line.startswith("become a standby") for line in told(cluster)) != waits
