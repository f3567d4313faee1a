"""A restore in place on a volume that enforces its size. The running primary accepts writes all the time."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive.archive import backups, open_archive
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from pgherd_instance.postgres.headroom import Headroom, NoHeadroom
from pgherd_instance.system import disk_space
from tests.pgarchive.cgroups import container
from tests.pgherd_instance import api_server
from tests.pgherd_instance.jobs.restore.restores import restore_to
from tests.pgherd_instance.jobs.upgrade.upgrades import archives, report
from tests.pgherd_instance.pods import Pod, Pods, running, wait
from tests.pgherd_instance.small_disks import small_disk
from tests.support.servers.postgresql_server import using_current

MAJOR = 17
"""Its current build takes incremental backups."""
MEBIBYTE = 2**20
Member = tuple[Pods, Pod, Path]


@pytest.fixture(scope="module")
def member(api: api_server.ApiServer) -> Iterator[Member]:
    """A primary with a full backup and an increment of about 25 MiB of data, and the folder of its archive."""
    with using_current(MAJOR), running(api) as pods:
        variables = pods.archive("tight")
        pod = pods.make("tight-0", MAJOR, **variables, KUBERNETES_USE_CONFIGMAPS="true")
        folder = Path(variables[BUCKETS_DIRECTORY], f"spilo/tight/wal/{MAJOR}")
        with small_disk(pod.root / "home/postgres/pgdata", 600) as is_small:
            if not is_small:
                pytest.skip("mounting a small file system needs root")
            pod.start()
            wait("it leads", pod.is_primary, pod)
            wait("there is a backup", lambda: list(folder.glob("*/*_sentinel.json")), pod)
            increment = (
                "from psycopg.conninfo import make_conninfo;"
                "from pgarchive import archive; from pgarchive.backup import backup;"
                "from pgherd_instance.postgres import connection as c;"
                f"backup.back_up(archive.open_archive({{'WALG_FILE_PREFIX': '{folder}'}}), c.data(),"
                "make_conninfo(**c.local()), backup.Policy(replication=(make_conninfo(**c.replication()[0]),)))"
            )
            pod.run(pods.sandbox.python, "-c", increment)
            assert backups(open_archive({"WALG_FILE_PREFIX": str(folder)}))[-1].parent
            yield pods, pod, folder
            pod.end()


def archived_time(pod: Pod) -> str:
    moment = pod.sql("SELECT to_json(clock_timestamp())").strip('"')
    pod.sql("CREATE TABLE later ()", "DROP TABLE later")
    archives(pod)
    # This creates the next WAL file now. Later, it would take 16 MiB of the space that a test leaves.
    pod.sql("SELECT pg_logical_emit_message(true, 'test', '')")
    return moment


def failure(member: Member, moment: str, spare: int, *options: str) -> str:
    """Restore with ``spare`` MiB above the volume's reserves, and return the reason of the failure."""
    pods, pod, _ = member
    ballast = pod.data.with_name("ballast")
    ballast.unlink(missing_ok=True)
    volume = disk_space.measure(pod.data)
    with ballast.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, int(volume.free - 2 * volume.reserve) - spare * MEBIBYTE)
    try:
        with pytest.raises(subprocess.CalledProcessError):
            restore_to(pod, moment, 1, *options)
        pod.sql("CREATE TABLE still_writable ()", "DROP TABLE still_writable")
    finally:
        ballast.unlink()
    assert not pod.data.with_name("data_new").exists()
    assert "read-only" not in pod.log()
    return str(report(pods, pod)["message"])


@pytest.mark.long
@pytest.mark.cluster
def test_the_check_knows_the_size_of_an_increment(member: Member) -> None:
    assert "are needed next to the current data" in failure(member, archived_time(member[1]), 15, "--check")


@pytest.mark.long
@pytest.mark.cluster
def test_a_restore_stops_if_its_size_was_recorded_wrongly(member: Member) -> None:
    _, pod, folder = member
    sentinels = {file: file.read_text() for file in folder.glob("*/*_sentinel.json")}
    for file, text in sentinels.items():
        file.write_text(json.dumps({**json.loads(text), "DataCatalogSize": 1000, "Checksum": None}))
    try:
        assert "stopped to protect the running database" in failure(member, archived_time(pod), 10)
    finally:
        for file, text in sentinels.items():
            file.write_text(text)


@pytest.mark.cluster
def test_a_restore_stops_if_its_wal_fills_the_volume(member: Member) -> None:
    """The data grew after the backup. Without a stop, the copy would fill the whole volume."""
    pod = member[1]
    pod.sql("CREATE TABLE grown AS SELECT repeat('x', 1800) FROM generate_series(1, 40000)")
    assert "stopped to protect the running database" in failure(member, archived_time(pod), 70)


def test_the_recovering_server_gets_the_memory_that_is_spare(tmp_path: Path) -> None:
    headroom = Headroom(tmp_path, memory=container(tmp_path, 139))
    assert headroom.server_settings() == {"shared_buffers": "10MB", "maintenance_work_mem": "5MB"}
    container(tmp_path, 160, limit=8192)
    assert headroom.server_settings()["shared_buffers"] == "128MB"
    container(tmp_path, 210)
    with pytest.raises(NoHeadroom, match="uses 210 of 256 MiB, and 80 MiB must be free"):
        headroom.server_settings()
