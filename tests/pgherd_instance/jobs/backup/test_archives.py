"""Pods that archive: the first base backup is automatic, and replicas, clones and standbys start from the archive."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive import proof
from pgarchive.archive import backups, open_archive
from pgarchive.archiver.archived_until import archived_until
from pgarchive.survey import SAMPLES
from pgherd_instance.config.wal_environment import ON_THIS_MACHINE
from pgherd_instance.system.volume import REPLAYING
from tests.pgherd_instance import api_server
from tests.pgherd_instance.jobs.backup.archives import archiving
from tests.pgherd_instance.pods import Pod, Pods, running, wait

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("instance-archives")]

MAJOR = 17
SCOPE = "shop"


@pytest.fixture(scope="module")
def pods(api: api_server.ApiServer) -> Iterator[Pods]:
    with running(api) as pods:
        yield pods


@pytest.fixture(scope="module")
def folder(pods: Pods) -> Path:
    """The archive folder of all these pods."""
    place = pods.folder / "archive"
    place.mkdir()
    pods.sandbox.own(place)
    return place


def has_backup(folder: Path, scope: str) -> bool:
    place = folder / "spilo" / scope / "wal" / str(MAJOR)
    return place.is_dir() and bool(backups(open_archive({"WALG_FILE_PREFIX": str(place)})))


@pytest.fixture(scope="module")
def source(pods: Pods, folder: Path) -> Pod:
    """A primary with a base backup."""
    pod = pods.make(f"{SCOPE}-0", MAJOR, **archiving(folder))
    pod.start()
    wait("the primary runs", pod.is_primary, pod)
    wait("the first base backup is there", lambda: has_backup(folder, SCOPE), pod)
    pod.sql(
        "CREATE TABLE item AS SELECT 1 AS n",
        "CREATE DATABASE impatient",
        "ALTER DATABASE impatient SET statement_timeout = '1ms'",
    )
    return pod


def archivers(pod: Pod) -> set[int]:
    """Return the PIDs of the pod's archiver. There is at most one."""
    return pod.running(f" archiver {pod.data}")


def test_wal_is_archived_with_the_archiver_and_without(folder: Path, source: Pod) -> None:
    assert source.sql("SHOW archive_mode") == "always"
    place = folder / "spilo" / SCOPE / "wal" / str(MAJOR) / "wal_005"
    first = wait("the archiver runs", lambda: archivers(source), source)
    for _ in range(2):
        source.sql("CREATE TABLE used ()", "DROP TABLE used")
        name = source.sql("SELECT pg_walfile_name(pg_switch_wal())")
        wait(f"{name} is archived", lambda name=name: list(place.glob(f"{name}*")), source)
        for pid in archivers(source):
            os.kill(pid, signal.SIGKILL)
    wait("the archiver runs again", lambda: archivers(source) - first, source)


def test_a_backup_is_verified_by_a_test_restore(pods: Pods, folder: Path, source: Pod) -> None:
    archive = open_archive({"WALG_FILE_PREFIX": str(folder / "spilo" / SCOPE / "wal" / str(MAJOR))})
    backup = backups(archive)[-1].name
    place = pods.make("proof-0", MAJOR, **archiving(folder), SCOPE=SCOPE)
    command = (pods.sandbox.python, "-m", "pgherd_instance", "prove-backup")
    [part, *_] = folder.glob(f"spilo/{SCOPE}/wal/{MAJOR}/basebackups_005/{backup}/tar_partitions/part_*")
    content = part.read_bytes()
    place.run("mkdir", "-p", str(place.data / "of a member that lives"))
    part.write_bytes(content[: len(content) // 2])
    with pytest.raises(subprocess.CalledProcessError):
        place.run(*command)
    damaged = proof.read(archive, backup)
    assert damaged is not None
    assert part.name in damaged.problem
    part.write_bytes(content)
    place.run(*command)
    proved = proof.read(archive, backup)
    assert proved is not None
    assert (proved.problem, proved.rows > 1000) == ("", True)
    assert [file.name for file in place.data.parent.iterdir()] == ["data"]
    assert any(place.data.iterdir())


def test_a_replica_is_built_from_the_archive(pods: Pods, folder: Path, source: Pod) -> None:
    source.sql("SELECT pg_switch_wal()")
    # One WAL segment is large relative to this database.
    replica = pods.make(f"{SCOPE}-1", MAJOR, **archiving(folder), WALE_BACKUP_THRESHOLD_PERCENTAGE="900")
    replica.start()
    wait("the replica streams", replica.is_streaming, source, replica)
    assert "replica has been created using wal_g" in replica.log(), replica.log()[-5000:]
    assert replica.sql("SELECT n FROM item") == "1"

    file = replica.data / replica.sql("SELECT pg_relation_filepath('item')")
    source.sql("CHECKPOINT")
    file.write_bytes(b"damaged")
    assert replica.steer("POST", "/reinitialize", {"force": True}, password=replica.api_password) == 200
    wait("it is rebuilt from its own files", lambda: "the local files were reused" in replica.log(), replica)
    wait("the replica streams again", replica.is_streaming, source, replica)
    assert replica.sql("SELECT n FROM item") == "1"


def test_a_clone_has_the_data_of_a_point_in_time(pods: Pods, folder: Path, source: Pod) -> None:
    moment = source.sql("SELECT clock_timestamp()")
    time.sleep(0.01)
    source.sql("INSERT INTO item VALUES (2)", "SELECT pg_switch_wal()")
    clone = pods.make(
        "then-0",
        MAJOR,
        **archiving(folder),
        CLONE_METHOD="CLONE_WITH_WALE",
        CLONE_SCOPE=SCOPE,
        CLONE_WAL_S3_BUCKET=ON_THIS_MACHINE,
        CLONE_TARGET_TIME=f"{moment}:00",
    )
    clone.start()
    wait("the clone runs", clone.is_primary, clone, source)
    assert clone.sql("SELECT string_agg(n::text, ',') FROM item") == "1"
    assert clone.sql("SHOW recovery_target_time") == ""
    wait("the clone has a backup of its own", lambda: has_backup(folder, "then"), clone)


@pytest.mark.long
def test_a_clone_of_the_running_cluster(pods: Pods, source: Pod) -> None:
    clone = pods.make(
        "now-0",
        MAJOR,
        CLONE_METHOD="CLONE_WITH_BASEBACKUP",
        CLONE_SCOPE=SCOPE,
        CLONE_HOST=source.address,
        CLONE_USER="standby",
        CLONE_PASSWORD="standby's: secret",
    )
    clone.start()
    wait("the clone runs", clone.is_primary, clone, source)
    assert clone.sql("SELECT min(n) FROM item") == "1"


@pytest.mark.long
def test_a_standby_cluster_follows_the_archive(pods: Pods, folder: Path, source: Pod) -> None:
    standby = pods.make(
        "far-0", MAJOR, PGHERD_BUCKETS=str(folder), STANDBY_SCOPE=SCOPE, STANDBY_WAL_S3_BUCKET=ON_THIS_MACHINE
    )
    standby.start()
    wait("the standby leader runs", lambda: standby.patroni().get("role") == "standby_leader", standby)
    source.sql("INSERT INTO item VALUES (7)", "SELECT pg_switch_wal()")
    wait("the row arrives", lambda: standby.sql("SELECT count(*) FROM item WHERE n = 7") == "1", standby, source)


@pytest.mark.long
def test_the_end_of_a_requested_backup_starts_a_cycle_of_patroni(pods: Pods) -> None:
    pod = pods.make("sleepy-0", MAJOR, **pods.archive("sleepy"))
    pod.start()
    wait("the first backup is reported", lambda: "backup" in pod.patroni().get("tags", {}).get("archive", {}), pod)
    pod.configure({"ttl": 9000, "loop_wait": 3000})

    def published() -> dict[str, str]:
        return dict(pod.patroni("cluster")["members"][0]["tags"]["archive"])

    for request in ("first", "second"):
        pod.run(pod.sandbox.python, "-m", "pgherd_instance", "request-backup", request)
        wait("the answer is in the store", lambda request=request: published().get("answered") == request, pod)


@pytest.mark.long
def test_the_first_backup_of_a_standby_cluster_is_restorable(pods: Pods) -> None:
    """Its source makes no checkpoint meanwhile, so the backup needs WAL from before the standby's first start."""
    origin = pods.make("quiet-0", MAJOR)
    origin.start()
    wait("the source leads", origin.is_primary, origin)
    origin.sql("CREATE TABLE item (n int)", "ALTER SYSTEM SET checkpoint_timeout = '1d'", "SELECT pg_reload_conf()")
    standby = pods.make("keeper-0", MAJOR, STANDBY_HOST=origin.address, **pods.archive("keeper"))
    standby.start()

    def status() -> dict[str, str]:
        origin.sql("INSERT INTO item VALUES (1)", "SELECT pg_switch_wal()")
        time.sleep(5)  # each attempt costs a WAL file
        return dict(standby.patroni().get("tags", {}).get("archive", {}))

    wait("the standby has a backup", lambda: has_backup(pods.folder / "archive-keeper", "keeper"), standby)
    wait("the standby reports it as restorable", lambda: "since" in status(), standby)


@pytest.mark.long
def test_a_clone_continues_its_replay_and_ends_with_the_tail(pods: Pods, folder: Path, source: Pod) -> None:
    place = folder / "spilo" / SCOPE / "wal" / str(MAJOR)
    source.sql("CREATE TABLE late AS SELECT 1 AS n")
    # Before its replay, the clone reads samples of the WAL. Among this many files, they miss the second newest.
    names = []
    for _ in range(3 * SAMPLES):
        source.sql("INSERT INTO late VALUES (0)")
        names.append(source.sql("SELECT pg_walfile_name(pg_switch_wal())"))
    (stored,) = wait(f"{names[-2]} is archived", lambda: list(place.glob(f"wal_005/{names[-2]}*")), source)
    source.sql("INSERT INTO late VALUES (2)")
    written = time.time()
    wait("the tail is archived", lambda: (archived_until(source.data) or 0) > written, source)
    wait("the member reports that", lambda: source.patroni()["tags"]["archive"].get("within"), source)
    # Reading from a pipe blocks the replay.
    kept = stored.rename(folder / "kept")
    os.mkfifo(stored)
    variables = {"CLONE_METHOD": "CLONE_WITH_WALG", "CLONE_SCOPE": SCOPE, "CLONE_WAL_S3_BUCKET": ON_THIS_MACHINE}
    clone = pods.make("again-0", MAJOR, **archiving(folder), **variables)
    clone.start()
    wait("the clone replays", lambda: "starting archive recovery" in clone.log(), clone)
    clone.end()
    kept.replace(stored)
    witness = clone.data.with_name("data_copy") / "witness"
    witness.touch()
    clone.start()
    wait("the clone runs", clone.is_primary, clone, source)
    assert clone.sql("SELECT sum(n) FROM late") == "3"
    assert {file.name for file in clone.data.glob("*")} & {witness.name, REPLAYING} == {witness.name}
    assert "FATAL:  the database system is" not in clone.log()
