"""After any past, each way to replay an archive ends with the same rows, or says what it leaves behind.

``docs/develop/archive-format.md`` lists the features that use each way.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime

import psycopg
import pytest

from pgarchive import recovery, tails, target_search
from pgarchive.archive import read_contents
from pgarchive.archiver.recovery import fetching
from pgarchive.archiver.stop import position_before
from pgarchive.catalog import Directory, Found, read_catalog
from pgarchive.choose import Impossible, Target
from pgarchive.restore import restore
from pgarchive.wal import open_archive
from pgarchive.wal_records import PAGE
from pgherd_instance.jobs import promotion_report
from pgherd_instance.jobs.promotion import replay_to_end
from pgherd_instance.postgres import recovery_report
from pgherd_instance.postgres.replay_check import ReplayCheck
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.values import format_lsn
from tests.pgarchive.databases import Database, place, restore_command
from tests.pgarchive.pasts import Past, lost_after
from tests.pgarchive.servers import MAJOR, Pod
from tests.support.host.polling import eventually

pytestmark = pytest.mark.system

WAITS_FOR_WAL = "SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryRetrieveRetryInterval'"
Outcome = tuple[set[int], str]
"""The rows, and what the user is told about missing ones."""


def long(*values: object) -> object:
    return pytest.param(*values, marks=pytest.mark.long)


PASTS = [
    long("tail"),
    long("tail switchover"),
    long("tail switchover tail"),
    "switchover file tail",
    long("switchover file"),
    long("switchover file file file tail"),
    long("switchover file switchover file tail"),
    long("tail failover"),
    long("tail failover tail failover"),
    long("tail failover failover tail"),
    # The archive has WAL of the old primary that the new one never had.
    "tail lag file failover tail",
    long("tail lag tail failover file tail"),
    "tail lag tail failover",
    long("tail lag file tail failover"),
]


def rows_of(database: Database) -> set[int]:
    database.recovered()
    with database.connect() as connection:
        return {number for (number,) in connection.execute("SELECT n FROM event")}


@contextmanager
def first_backup(past: Past) -> Iterator[Database]:
    archive = past.source.archive
    with place(MAJOR) as copy:
        restore.restore(archive, read_contents(archive).backups[:1], copy.data, restore.Options(sync=False))
        yield copy


def by_recovery(past: Past, timeline: int | None = None) -> Outcome:
    archive = past.source.archive
    answer = target_search.find(archive, read_contents(archive), Target(timeline=timeline))
    if isinstance(answer, Impossible):
        return set(), str(answer)
    return by_plan(past, Found(Directory(past.variables, archive, read_contents(archive)), *answer))[0], ""


def plan_of(past: Past) -> Found:
    return read_catalog([past.variables]).find(Target())


def by_plan(past: Past, plan: Found) -> tuple[set[int], str]:
    """Return the rows and the report. The check must accept the replay."""
    with first_backup(past) as copy, fetching(past.variables, copy.data) as command:
        recovery.write(copy.data, recovery.settings(plan.choice, plan.limit, command))
        with copy.running(log_timezone="UTC"):
            rows, check = rows_of(copy), ReplayCheck(plan, copy.data)
            check.require_target()
        for line in (copy.folder / "log").read_text().splitlines():
            check.read(line)
        return rows, check.report()


def by_member(past: Past) -> Outcome:
    with first_backup(past) as copy:
        # Its own tails would change the archive for the next test.
        pod = Pod(copy, {**past.variables, "PGARCHIVE_TAIL_SECONDS": "0"})
        with pod.archiver():
            return promoted(past, pod)


def by_standby_cluster(past: Past) -> Outcome:
    """No archiver serves the archive of a source."""
    with first_backup(past) as copy:
        return promoted(past, Pod(copy, past.variables))


def promoted(past: Past, pod: Pod) -> Outcome:
    copy = pod.database
    (copy.data / "standby.signal").touch()
    settings = {"restore_command": pod.settings["restore_command"], "wal_retrieve_retry_interval": "1min"}
    with copy.running(**settings) as connection:
        eventually(lambda: connection.execute(WAITS_FOR_WAL).rowcount, "all complete segments are replayed")
        problem = replay_to_end(connection, past.source.archive.wal, copy.data)
        connection.execute("SELECT pg_promote(false)")
        return rows_of(copy), problem


@pytest.fixture(scope="module", params=PASTS)
def past(request: pytest.FixtureRequest) -> Iterator[Past]:
    with lost_after(request.param) as made:
        yield made


@pytest.mark.parametrize("way", [by_recovery, by_member, long(by_standby_cluster)])
def test_each_way_reaches_the_last_archived_commit(past, way):
    assert way(past) == (past.rows, "")


def test_the_report_has_a_commit_that_was_archived_after_the_plan():
    with lost_after("file") as past:
        early = plan_of(past)
        with past.source.database.running(**past.source.archiving) as connection:
            past.file()
            connection.execute("BEGIN; INSERT INTO event VALUES (0); ROLLBACK")
        assert by_plan(past, early) == ({1, 2}, plan_of(past).choice.report)
        assert early.choice.last_commit < plan_of(past).choice.last_commit


def test_a_record_that_was_still_being_written_into_the_tail_is_no_damage():
    with lost_after("file") as past:
        archive, database = past.source.archive, past.source.database
        with database.running(**past.source.archiving) as connection:
            past.file()
            before = plan_of(past).choice.report
            connection.execute("SELECT pg_logical_emit_message(false, '', repeat('x', 1 << 20) || 'its end')")
            past.tail()
            eventually(lambda: plan_of(past).choice.report != before)
            database.stop("immediate")
        *_, last = tails.listed(archive.store)
        torn = tails.read(archive.store, archive.codec, last.segment)[: last.end].replace(b"its end", bytes(7))
        archive.wal.push_tail(replace(last, series=last.time + 1, time=last.time + 1, start=0), [bytes(torn)])
        assert by_plan(past, plan_of(past)) == ({1, 2}, before)


@pytest.mark.parametrize(
    ("events", "lost"),
    [
        ("file switchover tail", "wal_005/00000002.history"),
        long("file switchover file tail", f"wal_005/00000002{'?' * 16}"),
    ],
)
def test_each_way_names_the_file_that_hides_later_commits(events, lost):
    with lost_after(events) as past:
        (file,) = past.source.root.glob(lost)
        file.unlink()
        assert file.name in by_recovery(past)[1]
        rows, problem = by_member(past)
        assert rows == {1}
        assert file.name in problem


@pytest.mark.long
@pytest.mark.parametrize("content", [None, b"damaged"])
def test_a_promotion_gets_the_sound_part_of_a_tail(content):
    with lost_after("switchover tail") as past:
        archive = past.source.archive
        *_, last = tails.listed(archive.store)
        start = last.end - PAGE if content else last.end + PAGE
        archive.wal.push_tail(replace(last, time=last.time + 1, start=start, end=start + PAGE), [content or b""])
        rows, problem = by_member(past)
        assert rows == past.rows
        assert last.segment in problem


@pytest.mark.parametrize(
    ("events", "missed"),
    [("tail lag tail failover tail", {2}), long("tail lag file failover tail", {2}), long("tail failover tail", set())],
)
def test_a_promotion_without_the_archive_is_compared_with_it_later(events, missed):
    with lost_after(events) as past:
        database, layout = past.source.database, VolumeLayout(past.source.database.data)
        layout.from_archive.write_text("the store did not answer")
        layout.not_compared.touch()
        with database.running():
            promotion_report.report(database.data, "acid-shop-1", database.conninfo)
        promotion_report.compare(open_archive({"WALG_FILE_PREFIX": f"{layout.data}/unmounted"}), layout.data, "")
        assert "did not answer" in recovery_report.read(database.data)["message"]

        promotion_report.compare(past.source.archive.wal, database.data, "acid-shop-1")
        report = recovery_report.read(database.data)
        assert report["complete"] == (not missed)
        assert ("timeline 1 " in report["message"]) == bool(missed)
        assert by_recovery(past, timeline=1)[0] - past.rows == missed


@pytest.mark.parametrize("events", ["switchover mistake file", long("file failover file mistake file file tail")])
def test_a_standby_stops_where_a_recovery_does(events):
    with lost_after(events) as past, first_backup(past) as copy:
        archive, time = past.source.archive, past.before_mistake
        choice, limit = target_search.find(archive, read_contents(archive), Target(time=time))
        start = (choice.chain[-1].finish_lsn, 1 << 20)
        assert position_before(time, None, copy.data, *start) is None
        assert position_before(datetime.now(UTC), archive.wal, copy.data, *start) is None
        position = position_before(time, archive.wal, copy.data, *start)
        assert position > limit.lsn

        (copy.data / "standby.signal").touch()
        target = {"recovery_target_lsn": format_lsn(position), "recovery_target_inclusive": "off"}
        with copy.running(restore_command=restore_command(past.source.root), **target) as connection:
            eventually(lambda: connection.execute("SELECT WHERE pg_is_wal_replay_paused()").rowcount)
            assert connection.execute("SELECT pg_last_xact_replay_timestamp()").fetchone() == (choice.last_commit,)
            psycopg.connect(copy.conninfo, dbname="crm").close()
            assert position_before(time, None, copy.data, *start) == position
