"""The failures of a copy, with a real server and its archiver. The first store is SeaweedFS, and the second Azurite."""

from __future__ import annotations

import json
import logging
import os
import random
import re
import subprocess
import sys
import threading
import time as clock
import uuid
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import psycopg
import pytest

from pgarchive import holds, tails, target_search
from pgarchive.archive import Archive, open_archive, read_contents
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.backup import backup
from pgarchive.choose import Impossible, Target
from pgarchive.copy.state import FOLLOWER, VARIABLE, State
from pgarchive.copy.watch import CopyWatch
from pgarchive.names import BackupName
from pgarchive.ownership import guard, heartbeat, record
from pgarchive.sentinel import Backup
from pgarchive.system import environment
from pgherd_instance.config import wal_environment
from tests.pgarchive.databases import Database, place
from tests.pgarchive.servers import MAJOR, Pod
from tests.pgherd_instance.jobs.backup.pod_environment import pod_environment
from tests.support.host import control_groups
from tests.support.host.polling import eventually
from tests.support.host.scratch import on_disk
from tests.support.platform.disasters import MOST_LOST_WITH_COPY
from tests.support.stores.object_stores import BUCKET, Servers, s3_client
from tests.support.stores.scripted_store import NO_BUCKET, RESET, Fault, ScriptedStore, method, scripted_store

pytestmark = [pytest.mark.long, pytest.mark.cluster, pytest.mark.xdist_group("archive-copy")]
logger = logging.getLogger(__name__)

DENIED, FULL = Fault(403, "AccessDenied"), Fault(403, "QuotaExceeded", "The bucket is full")
HANGS = Fault(delay=3600)
KEY = {"WALG_LIBSODIUM_KEY": "k" * 32}


@dataclass
class Leader:
    """A primary. Its programs reach each store through a proxy, and the test reads ``first`` and ``copy`` directly."""

    database: Database
    session: psycopg.Connection[Any]
    pod: Pod
    first: Archive
    copy: Archive
    near: ScriptedStore
    far: ScriptedStore
    state: State

    def commit(self, *, switch: bool = False) -> datetime:
        """Return a time just before a new commit."""
        ((before,),) = self.session.execute("SELECT clock_timestamp()")
        self.session.execute("SELECT txid_current()")
        if switch:
            self.session.execute("SELECT pg_switch_wal()")
        return before

    def back_up(self) -> Backup:
        return backup.back_up(self.first, self.database.data, self.database.conninfo, backup.Policy(increments=0))

    def start_comparison(self) -> subprocess.Popen[bytes]:
        command = [sys.executable, "-m", "pgherd_instance", "copy-archive", self.database.folder / "environment"]
        return subprocess.Popen(command, env=pod_environment(self.database, self.database.folder))

    def compare(self) -> int:
        return self.start_comparison().wait()

    def last_commit(self) -> float:
        """Return the Unix time of the last commit that a recovery from the copy alone has, or 0."""
        found = target_search.find(self.copy, read_contents(self.copy), Target())
        last = None if isinstance(found, Impossible) else found[0].last_commit
        return last.timestamp() if last else 0

    def reaches(self, time: datetime) -> bool:
        return self.last_commit() > time.timestamp()

    def waiting(self) -> list[str]:
        return WalDirectory(self.database.data, "").waiting()

    @property
    def problem(self) -> str:
        return self.state.report().get("problem", "")


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    with Servers() as started:
        yield started


@contextmanager
def running(first: Mapping[str, str], copy: Mapping[str, str], **more: str) -> Iterator[Leader]:
    """``more`` are further variables of the first archive."""
    with ExitStack() as stack:
        database = stack.enter_context(place(MAJOR))
        options = ("-U", "postgres", "--auth=trust", "--no-sync", "--wal-segsize=1")
        assert database.program("initdb", "-D", database.data, *options).returncode == 0
        addresses = (one.get("AWS_ENDPOINT") or one["AZURE_STORAGE_ENDPOINT"] for one in (first, copy))
        near, far = (stack.enter_context(scripted_store(address)) for address in addresses)
        shared, of_copy = {**KEY, record.CLUSTER: "shop/acid-shop"}, database.folder / "env-copy"
        wal_environment.write(of_copy, {**far.in_front_of(copy), **shared, "BACKUP_NUM_TO_RETAIN": "2"})
        own = {VARIABLE: str(of_copy), guard.DATA: str(database.data), "PGARCHIVE_TAIL_SECONDS": "1", **more}
        record.claim(open_archive(first).stores[-1], record.Cluster("shop", "acid-shop"))
        pod = Pod(database, {**near.in_front_of(first), **shared, **own})
        stack.enter_context(pod.archiver())
        session = stack.enter_context(database.running(**pod.settings))
        stack.callback(near.recover)
        archives = (open_archive({**one, **KEY}) for one in (first, copy))
        yield Leader(database, session, pod, *archives, near, far, State(of_copy))


def path() -> str:
    return f"{uuid.uuid4().hex}/spilo/acid-shop/{uuid.uuid4()}/wal/{MAJOR}"


@pytest.fixture
def leader(servers: Servers) -> Iterator[Leader]:
    """A primary whose copy is complete."""
    with running(servers.variables("s3", path()), servers.variables("azure", path())) as made:
        eventually(made.state.request.exists, "the follower has begun")
        made.back_up()
        assert made.compare() == 0
        yield made


def stored_bytes(archive: Archive, *directories: str) -> dict[str, bytes]:
    return {one.name: archive.read(one.name) for name in directories for one in archive.store.tree(name)}


def test_the_copy_has_the_same_names_and_content_and_follows_by_itself(leader: Leader) -> None:
    with holds.holding(leader.first.store, contents := read_contents(leader.first), contents.backups):
        leader.commit(switch=True)
        time = leader.commit()
        eventually(lambda: leader.reaches(time), "the copy has a commit in a tail")
        assert leader.compare() == 0
    directories = ("basebackups_005", "wal_005")
    copied, original = (stored_bytes(one, *directories) for one in (leader.copy, leader.first))
    for name, content in copied.items():
        # WAL is encrypted for each store.
        plain = (b"".join(leader.copy.codec.decode(name, [one])) for one in (content, original[name]))
        assert content == original[name] or (name.startswith("wal_005/") and len(set(plain)) == 1)
    assert {name for name in original if name >= f"wal_005/{contents.backups[0].name[5:]}"} <= copied.keys()
    assert not list(leader.copy.store.tree(holds.DIRECTORY))
    eventually(lambda: leader.state.report().keys() == {"leads", "since", "within"}, "the report is good")
    numbers = (heartbeat.read(one.stores[-1]) for one in (leader.first, leader.copy))
    first, copy = (one.sequence for one in numbers)
    assert abs(first - copy) <= 1

    tail = next(tails.listed(leader.copy.store))
    time = leader.commit(switch=True)
    eventually(lambda: tail not in set(tails.listed(leader.copy.store)), "the segment has replaced its tail")
    assert leader.reaches(time)


@pytest.mark.parametrize("fault", [DENIED, FULL, HANGS], ids=["refuses", "is full", "hangs"])
def test_a_failing_second_store_keeps_no_wal_and_catches_up(leader: Leader, fault: Fault) -> None:
    with leader.far.meeting(fault, method("PUT")) as rule:
        for _ in range(5):
            time = leader.commit(switch=True)
        eventually(lambda: rule.met and not leader.waiting(), "the first archive has all WAL")
        leader.back_up()
        if fault is not HANGS:
            eventually(lambda: "spec.backup.copy.secretName" in leader.problem, "the field is named")
        assert not leader.reaches(time)
    eventually(lambda: leader.reaches(time) and not leader.problem, "the copy has caught up")


def test_after_wal_has_expired_the_copy_continues_from_the_newest_chain(leader: Leader) -> None:
    with leader.far.meeting(DENIED):
        leader.commit(switch=True)
        ((lost,),) = leader.session.execute("SELECT pg_walfile_name(pg_current_wal_insert_lsn())")
        leader.commit(switch=True)
        leader.back_up()
        leader.session.execute("CHECKPOINT")
        assert not (leader.database.data / "pg_wal" / lost).exists()
        leader.first.store.delete([f"wal_005/{lost}.lz4"])
        leader.state.request.unlink()
    time = leader.commit(switch=True)
    eventually(leader.state.request.exists, "a comparison is requested")
    assert leader.compare() == 0
    eventually(lambda: leader.reaches(time))
    assert len(leader.state.report()["gaps"]) == 1


def test_a_killed_comparison_lists_no_partial_backup_and_sends_no_part_again(leader: Leader) -> None:
    name = BackupName.parse(leader.back_up().name)
    with leader.far.meeting(HANGS, lambda call: call.method == "PUT" and "pg_control" in call.path) as rule:
        process = leader.start_comparison()
        eventually(lambda: rule.met, "it has got to the last part")
        process.kill()
        process.wait()
    finished = {one.name for one in leader.copy.store.tree(name.directory)}
    assert any("part_001" in part for part in finished)
    assert not leader.copy.store.stat(name.sentinel)
    leader.far.calls.clear()
    assert leader.compare() == 0
    assert leader.copy.store.stat(name.sentinel)
    assert not [call for call in leader.far.calls if call.method == "PUT" and call.path.endswith(tuple(finished))]


@pytest.mark.parametrize("lost", ["", "part_001", "_sentinel", "wal_005/"], ids=["all", "part", "sentinel", "WAL"])
def test_objects_that_vanish_from_the_copy_are_noticed_and_return(leader: Leader, lost: str) -> None:
    watch = CopyWatch(leader.database.data, environment.read(leader.database.folder / "environment"))

    def is_noticed() -> bool:
        leader.state.request.unlink(missing_ok=True)
        watch.step()
        return leader.state.request.exists()

    assert not is_noticed()
    time = leader.commit(switch=True)
    eventually(lambda: leader.reaches(time) and leader.state.until > time.timestamp())
    assert not is_noticed()
    root = leader.copy.stores[-1]
    root.delete([one.name for one in root.tree("") if lost in one.name])
    eventually(is_noticed, "a comparison is requested")
    with leader.far.meeting(DENIED, lambda call: call.method == "PUT" and "_005" in call.path):
        assert leader.compare() == 1
        assert leader.state.report()["broken"]
    assert leader.compare() == 0
    assert leader.reaches(time)
    assert record.read(root)
    assert "broken" not in leader.state.report()
    assert not is_noticed()


def test_the_archiver_notices_an_emptied_copy(leader: Leader) -> None:
    eventually(lambda: "within" in leader.state.report())
    leader.state.request.unlink(missing_ok=True)
    leader.copy.store.delete([one.name for one in leader.copy.store.tree("")])
    eventually(leader.state.request.exists, "a comparison is requested")
    assert "the copy needs a comparison" in (leader.database.folder / "archiver.log").read_text()


def test_a_wrong_region_is_named_with_the_field_of_the_copy(servers: Servers) -> None:
    with running(servers.variables("azure", path()), servers.variables("s3", path())) as leader:
        leader.far.meet(Fault(400, "AuthorizationHeaderMalformed"))
        assert leader.compare() == 1
        assert "set spec.backup.copy.region to" in leader.state.problem("comparison")


def test_nothing_is_written_to_the_copy_of_another_cluster(servers: Servers) -> None:
    copy = servers.variables("azure", path())
    record.claim(root := open_archive(copy).stores[-1], record.Cluster("other", "acid-other"))
    before = list(root.tree(""))
    with running(servers.variables("s3", path()), copy) as leader:
        leader.back_up()
        assert leader.compare() == 1
        eventually(lambda: "other/acid-other" in leader.state.problem("follower"))
        assert "other/acid-other, so nothing is written there. To fix: change spec.backup.copy.dest" in leader.problem
    assert list(root.tree("")) == before


def test_without_the_first_store_the_copy_gets_complete_files_and_can_replace_it(leader: Leader) -> None:
    with leader.near.meeting(DENIED):
        leader.commit(switch=True)
        time = leader.commit(switch=True)
        eventually(lambda: leader.reaches(time), "the copy has the files of pg_wal")
        assert len(leader.waiting()) == 2, "PostgreSQL keeps them for the first archive"
        # The same as the first uploads after the copy has become the destination.
        for name in leader.waiting():
            leader.copy.wal.push(leader.database.data / "pg_wal" / name)


@pytest.mark.parametrize("fault", [DENIED, HANGS], ids=["refuses", "hangs"])
def test_without_the_first_store_the_copy_still_gets_tails(leader: Leader, fault: Fault) -> None:
    time = leader.commit()
    eventually(lambda: leader.reaches(time), "the copy has a tail")
    with leader.near.meeting(fault):
        for switch in (False, False, True, False):
            time = leader.commit(switch=switch)
            eventually(partial(leader.reaches, time), "the copy has the commit")
            logger.info("the copy had the commit after %s", datetime.now(time.tzinfo) - time)
        eventually(lambda: leader.state.until > time.timestamp(), "the report has it too")
    if fault is DENIED:
        eventually(lambda: not leader.waiting(), "the first store takes WAL again")
        time = leader.commit()
        eventually(lambda: leader.reaches(time), "the copy gets further tails")
        assert leader.compare() == 0
        assert "broken" not in leader.state.report()
        old = set(tails.listed(leader.copy.store))
        leader.commit(switch=True)
        eventually(lambda: old.isdisjoint(tails.listed(leader.copy.store)), "the segment has replaced its tail")


@contextmanager
def replica_of(primary: Leader) -> Iterator[Leader]:
    """Yield a new member. Its ``session`` is the primary's until it is promoted."""
    with ExitStack() as stack:
        database = stack.enter_context(place(MAJOR))
        copied = database.program("pg_basebackup", "-D", database.data, "-d", primary.database.conninfo, "-Rcfast")
        assert copied.returncode == 0, copied.stderr
        of_copy, variables = database.folder / "env-copy", environment.read(primary.database.folder / "environment")
        wal_environment.write(of_copy, environment.read(primary.database.folder / "env-copy"))
        pod = Pod(database, {**variables, VARIABLE: str(of_copy), guard.DATA: str(database.data)})
        stack.enter_context(pod.archiver())
        database.start(**{**pod.settings, "restore_command": ""})
        stack.callback(database.stop, "immediate")
        yield replace(primary, database=database, pod=pod, state=State(of_copy))


@contextmanager
def writing(members: list[Leader]) -> Iterator[list[float]]:
    """Commit on the last of the members. Yield, for each commit, a time just before it."""
    commits, stop = list[float](), threading.Event()

    def write() -> None:
        while not stop.wait(0.2):
            with suppress(psycopg.Error), members[-1].database.connect() as session:
                before = clock.time()
                session.execute("SELECT lo_create(0)")
                commits.append(before)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield commits
    finally:
        stop.set()
        thread.join()


def costs_of_a_disaster(leader: Leader, commits: list[float]) -> Iterator[float]:
    """Yield the seconds of commits that the copy lacks, until it has got several tails. Check each claim too."""
    end, last = clock.time() + MOST_LOST_WITH_COPY / 2, 0.0
    while last < end:
        claimed, acknowledged = leader.state.until or 0, list(commits)
        last = leader.last_commit() or last
        lost = [time for time in acknowledged if time > last]
        assert not last or len([time for time in lost if time < claimed]) <= 1, "the copy has what the leader claims"
        yield lost[-1] - lost[0] if lost else 0
        clock.sleep(0.3)


@pytest.mark.parametrize("fault", [DENIED, HANGS, RESET, NO_BUCKET], ids=["refuses", "hangs", "resets", "is gone"])
def test_a_disaster_costs_seconds_after_the_primary_changes_without_the_first_store(
    servers: Servers, fault: Fault
) -> None:
    """A member from before the outage takes over after a crash. Then a new member does, in a switchover."""
    stores = (servers.variables("s3", path()), servers.variables("azure", path()))
    with running(*stores, PGARCHIVE_TAIL_SECONDS="") as first, ExitStack() as stack:
        eventually(first.state.request.exists, "the follower has begun")
        first.back_up()
        assert first.compare() == 0
        members, replica = [first], stack.enter_context(replica_of(first))
        commits = stack.enter_context(writing(members))
        eventually(first.last_commit, "the copy has a commit")
        first.near.meet(fault)
        for shutdown in ("immediate", "fast"):
            if shutdown == "fast":
                replica = stack.enter_context(replica_of(members[-1]))
            with members[-1].database.connect() as session:
                streams = "SELECT FROM pg_stat_replication WHERE state = 'streaming'"
                eventually(lambda: session.execute(streams).rowcount, "the replica streams")  # noqa: B023
            members[-1].database.stop(shutdown)
            assert replica.database.program("pg_ctl", "-D", replica.database.data, "promote").returncode == 0
            members.append(replica)
            costs = []
            for cost in costs_of_a_disaster(replica, commits):
                assert cost <= MOST_LOST_WITH_COPY
                costs.append(cost)
            logger.info("after the %s shutdown, a disaster cost at most %.1f s", shutdown, max(costs))
            eventually(lambda: "within" in members[-1].state.report(), "the copy is reported as current")


def test_an_emptied_first_store_takes_nothing_from_the_copy(leader: Leader) -> None:
    time = leader.commit(switch=True)
    eventually(lambda: leader.reaches(time))
    before = stored_bytes(leader.copy, "basebackups_005", "wal_005")
    leader.first.store.delete([one.name for one in leader.first.store.tree("")])
    time = leader.commit(switch=True)
    assert leader.compare() == 0
    eventually(lambda: leader.reaches(time))
    assert before.items() <= stored_bytes(leader.copy, "basebackups_005", "wal_005").items()


def test_credentials_that_may_not_delete_are_enough(leader: Leader) -> None:
    with leader.far.meeting(DENIED, lambda call: call.method == "DELETE" or call.query.get("comp") == "batch"):
        time = leader.commit()
        eventually(lambda: leader.reaches(time))
        newest = leader.back_up()
        assert leader.compare() == 0
        assert read_contents(leader.copy).backups[-1].name == newest.name
        assert not leader.problem


def age(leader: Leader, name: str, days: int) -> None:
    """Move a backup into the past in both stores."""
    sentinel = BackupName.parse(name).sentinel
    document = json.loads(b"".join(leader.first.store.read(sentinel)))
    del document["Checksum"]
    for key in ("StartTime", "FinishTime"):
        document[key] = (datetime.fromisoformat(document[key]) - timedelta(days=days)).isoformat()
    for archive in (leader.first, leader.copy):
        archive.store.write(sentinel, [json.dumps(document).encode()])


@pytest.mark.parametrize("kind", ["azure", "minio"], ids=["plain", "Object Lock"])
def test_the_copy_expires_by_its_own_retention(servers: Servers, kind: str) -> None:
    """The copy keeps two backups and two days. The first archive keeps everything."""
    with running(servers.variables("s3", path()), servers.variables(kind, path())) as leader:
        names = []
        for _ in range(4):
            leader.commit(switch=True)
            names.append(leader.back_up().name)
            assert leader.compare() == 0
        for name, days in zip(names, (10, 9, 3), strict=False):
            age(leader, name, days)
        assert leader.compare() == 0
        kept = read_contents(leader.copy)
        assert [one.name for one in kept.backups] == names[2:]
        assert str(min(kept.segments)) == BackupName.parse(names[2]).start
        assert not [one for name in names[:2] for one in leader.copy.store.tree(BackupName.parse(name).directory)]
        assert [one.name for one in read_contents(leader.first).backups] == names

        leader.far.calls.clear()
        assert leader.compare() == 0
        assert not [call for call in leader.far.calls if call.method == "PUT" and "basebackups_005" in call.path]
        assert min(read_contents(leader.copy).segments) == min(kept.segments), "expired WAL does not return"
        time = leader.commit()
        eventually(lambda: leader.reaches(time) and not leader.problem)


def test_object_lock_keeps_the_copy_from_a_deletion_with_its_own_key(servers: Servers) -> None:
    with running(servers.variables("s3", path()), variables := servers.variables("minio", prefix := path())) as leader:
        (leader.database.data / "needs-several-requests").write_bytes(random.Random(0).randbytes(20 << 20))
        leader.back_up()
        assert leader.compare() == 0
        leader.commit(switch=True)
        time = leader.commit()
        eventually(lambda: leader.reaches(time) and not leader.problem, "the copy has a commit in a tail")
        leader.far.meet(DENIED)
        before = stored_bytes(leader.copy, "basebackups_005", "wal_005")
        leader.copy.store.delete([one.name for one in leader.copy.store.tree("")])
        assert not read_contents(leader.copy).backups

        client = s3_client(variables["AWS_ENDPOINT"])
        listed = client.list_object_versions(Bucket=BUCKET, Prefix=prefix)
        part = next(one for one in listed["Versions"] if "part_001" in one["Key"])
        with pytest.raises(client.exceptions.ClientError, match="WORM"):
            client.delete_object(Bucket=BUCKET, Key=part["Key"], VersionId=part["VersionId"])
        for marker in listed["DeleteMarkers"]:
            client.delete_object(Bucket=BUCKET, Key=marker["Key"], VersionId=marker["VersionId"])
        assert before.items() <= stored_bytes(leader.copy, "basebackups_005", "wal_005").items()
        assert leader.reaches(time)


def peak_of(process: subprocess.Popen[bytes]) -> int:
    """Wait for the process, and return the most bytes that it had in memory."""
    peak = 0

    def has_ended() -> bool:
        nonlocal peak
        if found := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
            peak = int(found[1]) << 10
        return process.poll() is not None

    eventually(has_ended, "the comparison has ended", 600)
    logger.info("the comparison took at most %d MiB", peak >> 20)
    return peak


@pytest.mark.skipif(not control_groups.are_available(), reason="needs root and cgroups version 1")
def test_five_gigabytes_are_copied_within_one_gibibyte() -> None:
    """The limit includes the server, its archiver, the backup and this test. The stores are outside."""
    with Servers() as servers, on_disk(), control_groups.cgroup("memory") as group:
        first, copy = (servers.variables("s3", path()) for _ in range(2))
        (group / "memory.limit_in_bytes").write_text(str(1 << 30))
        control_groups.move([os.getpid()], group)
        with running(first, copy) as leader:
            noise, file = random.Random(0).randbytes(1_000_000), leader.database.data / "noise"
            with file.open("wb") as opened:
                opened.writelines(noise for _ in range(1000))
            for number in range(4):
                os.link(file, f"{file}-{number}")
            made = leader.back_up()
            # The proxies would hold each request in memory.
            for directory in ("environment", "env-copy"):
                (leader.database.folder / directory / "AWS_ENDPOINT").write_text(first["AWS_ENDPOINT"])
            time, process = leader.commit(switch=True), leader.start_comparison()
            assert peak_of(process) < 200 << 20
            assert process.returncode == 0
            directory = BackupName.parse(made.name).directory
            sizes = [{one.name: one.size for one in side.store.tree(directory)} for side in (leader.first, leader.copy)]
            assert sizes[0] == sizes[1]
            assert sum(sizes[1].values()) > 5e9
            eventually(lambda: leader.reaches(time))
        assert "oom_kill 0" in (group / "memory.oom_control").read_text()


def test_the_copy_never_gets_a_credential_of_the_first_store(servers: Servers) -> None:
    """obstore would complete the copy's options from the environment."""
    with running(servers.variables("azure", path()), servers.variables("s3", path()), AWS_SESSION_TOKEN="x") as leader:
        leader.back_up()
        leader.compare()
        eventually(lambda: leader.far.calls)
        assert not [call for call in leader.far.calls if "x-amz-security-token" in call.headers]
        assert read_contents(leader.copy).backups


def test_an_overlapping_copy_is_named_and_does_not_disturb_the_first_archive(servers: Servers) -> None:
    first = servers.variables("s3", path())
    with running(first, first) as leader:
        (leader.database.folder / "env-copy/AWS_ENDPOINT").write_text(leader.near.address)
        leader.back_up()
        assert leader.compare() == 1
        assert "spec.backup.copy.destination overlaps" in leader.state.problem("comparison")


def test_a_copy_without_a_key_like_that_of_the_first_store_gets_no_data(servers: Servers) -> None:
    stores = (servers.variables("s3", path()), servers.variables("azure", path()))
    with running(*stores, WALG_S3_SSE_KMS_ID="arn", WALG_LIBSODIUM_KEY="") as leader:
        leader.commit(switch=True)
        assert leader.compare() == 1
        eventually(lambda: "lacks a key" in leader.state.problem(FOLLOWER), "the follower refuses too")
        assert "COPY_PGARCHIVE_WITHOUT_KEY=true" in leader.problem
        assert stored_bytes(leader.copy, "basebackups_005", "wal_005") == {}
