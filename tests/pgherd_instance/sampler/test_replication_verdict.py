"""The test of progress, on readings that are ten seconds apart."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from pgherd_instance.sampler.files import Cluster
from pgherd_instance.sampler.replication.reading import Obstacle, Offer, Reading, Receiver, Startup
from pgherd_instance.sampler.replication.verdict import ArchiveActivity, Verdict
from pgjobs.replication import Cause, Fault, Mode, Report, Stage

START, LAST_COMMIT = 10_000, 2_000
REPLICA = Cluster(2, {"host": "10.0.0.1", "port": "5432"})
ARCHIVE = Cluster(leads=True, follows_archive=True)
DELAYING = Startup(1, "Timeout:RecoveryApplyDelay")


def reading(received: int = 100, replayed: int = 100, **others: Any) -> Reading:
    usual = {"receiver": Receiver(2, "10.0.0.1", received, 0), "replayed_until": LAST_COMMIT}
    return Reading(received=received, replayed=replayed, **usual | others)


def reports(steps: Iterable[tuple[Reading, Offer | Obstacle]], cluster: Cluster = REPLICA) -> list[Report]:
    verdict = Verdict()
    return [verdict.of_follower(own, cluster, answer, START + 10 * at) for at, (own, answer) in enumerate(steps)]


WELL = (reading(), Offer(100))


def test_a_quiet_source_and_a_short_outage_never_change_the_report() -> None:
    outage = [(reading(receiver=None), Obstacle(Cause.UNREACHABLE))] * 4
    assert set(reports([WELL] * 50 + outage + [WELL] * 50)) == {Report(Mode.STREAM)}


def test_a_busy_replica_need_never_be_level_with_its_source() -> None:
    busy = [(reading(100 * at - 10, 100 * at - 20), Offer(100 * at)) for at in range(2, 50)]
    assert set(reports([WELL, *busy])) == {Report(Mode.STREAM)}


@pytest.mark.parametrize(
    ("own", "stage", "cause"),
    [
        (reading(), Stage.RECEIVE, Cause.BEHIND),
        (reading(101), Stage.REPLAY, Cause.BEHIND),
        (reading(101, startup=DELAYING), Stage.REPLAY, Cause.DELAYED),
        (reading(101, startup=Startup(1, "Lock:relation")), Stage.REPLAY, Cause.CONFLICT),
    ],
)
def test_one_byte_that_stays_behind_is_a_fault(own: Reading, stage: Stage, cause: Cause) -> None:
    _, *failing, repaired = reports([WELL, *[(own, Offer(101))] * 2000, (reading(101, 101), Offer(101))])
    (report,) = set(failing[4:])
    assert report.fault
    assert (report.fault.stage, report.fault.cause, report.fault.since) == (stage, cause, START + 10)
    assert report.complete_until == START
    assert repaired == Report(Mode.STREAM)


def test_a_member_that_never_received_has_the_age_of_its_last_commit() -> None:
    found = reports((reading(receiver=None), Obstacle(Cause.PASSWORD, f"attempt {at}")) for at in range(20))
    fault = Fault(Stage.RECEIVE, Cause.PASSWORD, START, "attempt 4")
    assert set(found) == {Report(Mode.CHECKING), Report(Mode.STREAM, fault, LAST_COMMIT)}


def test_a_delayed_standby_is_judged_by_what_it_receives() -> None:
    own, delayed = reading(900, startup=DELAYING), Cluster(leads=True, is_delayed=True)
    assert reports([(own, Offer(900))] * 9, delayed)[-1] == Report(Mode.STREAM, replays_late=True)
    assert reports([(own, Offer(901))] * 9, delayed)[-1].fault == Fault(Stage.RECEIVE, Cause.BEHIND, START)
    assert reports([(own, Offer(901))] * 9, ARCHIVE._replace(is_delayed=True))[-1].fault is None


def test_half_a_record_cannot_be_replayed() -> None:
    own = reading(8192, startup=Startup(1, "Activity:RecoveryWalStream"))
    assert reports([(own, Offer(8192))] * 9)[-1].fault is None


def test_a_heartbeat_tells_a_quiet_archive_from_an_abandoned_one() -> None:
    own = reading(receiver=None)
    quiet = reports(((own, Offer(1, heartbeat=str(at // 4))) for at in range(30)), ARCHIVE)
    assert set(quiet) == {Report(Mode.ARCHIVE, None, LAST_COMMIT)}
    fault = reports([(own, Offer(1, heartbeat="1"))] * 10, ARCHIVE)[-1].fault
    assert fault
    assert fault.cause == Cause.ARCHIVE_SILENT


@pytest.mark.parametrize(
    ("names", "level", "desired", "cause"),
    [
        ("", "off", 0, None),
        ('"db-1"', "on", 1, None),
        ('ANY 2 ("db-1","db-2")', "remote_apply", 2, None),
        ("", "on", 1, Cause.TOO_FEW_AWAITED),
        ('ANY 1 ("db-1","db-2")', "on", 2, Cause.TOO_FEW_AWAITED),
        ('"db-1"', "local", 1, Cause.LOCAL_COMMITS),
        ("nobody", "on", 0, Cause.TOO_MANY_AWAITED),
    ],
)
def test_commits_wait_for_the_declared_replicas(names: str, level: str, desired: int, cause: Cause | None) -> None:
    verdict, own = Verdict(), Reading(standby_names=names, commit_level=level, confirming=desired)
    first, later = (verdict.of_primary(own, Cluster(synchronous=desired), START + at).fault for at in (0, 40))
    assert first is None
    assert (later and later.cause) == cause


@pytest.mark.parametrize(
    ("first", "second", "silent_from"),
    [
        (Offer(100, heartbeat="1"), Offer(100, heartbeat="1"), 90),
        (Offer(100, heartbeat="1"), Offer(100, heartbeat="2"), 120),
        (Offer(100, heartbeat="1"), Obstacle(Cause.ARCHIVE_UNREADABLE), 90),
        (Offer(100), Offer(200), 120),
        (Offer(100), Offer(100), 30),
    ],
)
def test_a_source_may_archive_until_its_archive_was_silent_for_long(
    first: Offer, second: Offer | Obstacle, silent_from: int
) -> None:
    activity = ArchiveActivity()
    assert activity.may_be_written(START)
    activity.note(first, START)
    activity.note(second, START + 30)
    assert next(at for at in range(30, 200) if not activity.may_be_written(START + at)) == silent_from


def test_a_second_writer_is_reported_while_its_operator_is_replaced() -> None:
    verdict, names = Verdict(), ("", "acid-far", "", "", "", "", "")
    readings = (reading(in_recovery=False, second_writer=name) for name in names)
    found = [verdict.of_primary(one, Cluster(), START + 10 * at).second_writer for at, one in enumerate(readings)]
    assert found == ["", *["acid-far"] * 5, ""]
