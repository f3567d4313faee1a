"""The program for base backups with a real server, and a bucket that refuses deletions."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from pgarchive.archive import open_archive, read_contents
from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.jobs.backup.base_backups import SOON
from pgherd_instance.system.volume import VolumeLayout
from tests.pgarchive.databases import place
from tests.pgarchive.servers import MAJOR, Pod, initialise
from tests.pgherd_instance.jobs.backup.pod_environment import pod_environment
from tests.support.stores.google_storage import Faults, google_storage

pytestmark = pytest.mark.cluster


def test_a_pending_backup_waits_for_the_server_and_is_taken_once_even_if_nothing_may_be_deleted(tmp_path: Path) -> None:
    with google_storage() as storage, place(MAJOR) as database:
        variables = {**storage.variables("cluster"), "BACKUP_NUM_TO_RETAIN": "2"}
        initialise(database)
        pod = Pod(database, variables)
        environment = pod_environment(database, tmp_path)
        desired = database.folder / "archiver" / "backup-wanted"
        desired.parent.mkdir()
        program = [sys.executable, "-m", "pgherd_instance", "base-backup"]
        command = [*program, "--environment", database.folder / "environment", "--next", tmp_path / "next"]
        # A pod can start with a pending backup. That its server is not up yet is no failure.
        desired.touch()
        subprocess.run(command, env=environment, check=False)
        assert archive_status.read(database.data) == {"wanted": True}
        assert int((tmp_path / "next").read_text()) <= time.time() + SOON.total_seconds()
        # A server that refuses may have been restarted or promoted. Only its first refusal gets an early retry.
        with database.running(archive_mode="off"):
            for is_early in (True, False):
                subprocess.run(command, env=environment, check=False)
                assert "archive_mode is off" in archive_status.read(database.data)["unsaved"]
                assert (int((tmp_path / "next").read_text()) <= time.time() + SOON.total_seconds()) == is_early
        with pod.archiver(), database.running(**pod.settings):
            # The previous attempt was killed.
            VolumeLayout(database.folder / "data").backup_attempt.write_text('{"kills": 2}')
            subprocess.run(command, env=environment, check=False)
            assert "killed 2 times in a row" in archive_status.read(database.data)["unsaved"]
            assert int((tmp_path / "next").read_text()) > time.time() + SOON.total_seconds()
            assert not read_contents(open_archive(variables)).backups
            VolumeLayout(database.folder / "data").backup_attempt.write_text('{"kills": 2, "retry": 1}')
            for _ in range(2):
                desired.touch()
                subprocess.run(command, env=environment, check=True)
            sentinels = [name for name in storage.objects if name.endswith("_sentinel.json")]
            for name, year in zip(sentinels, (2020, 2021), strict=True):
                document = json.loads(storage.objects[name])
                storage.objects[name] = json.dumps(
                    {**document, "Checksum": None, "FinishTime": f"{year}-01-02T03:04:05Z"}
                ).encode()
            storage.faults = Faults(keeps=True)
            desired.touch()
            subprocess.run(command, env=environment, check=True)
            assert not desired.exists()
            assert "expired backups cannot be deleted" in archive_status.read(database.data)["kept"]
        assert len(read_contents(open_archive(variables)).backups) == 3
        # No backup is due, but a server that is down cannot be checked for a gap in its archive.
        subprocess.run(command, env=environment, check=True)
        assert int((tmp_path / "next").read_text()) <= time.time() + SOON.total_seconds()
