"""Spilo's command for a backup, with the image's own ``envdir`` and scripts."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from pgarchive.archive import open_archive, read_contents
from pgherd_instance.supervisor.contract_files import write_scripts
from tests.pgarchive.databases import place
from tests.pgarchive.servers import MAJOR, Pod, initialise
from tests.pgherd_instance.jobs.backup.pod_environment import pod_environment
from tests.support.stores.google_storage import google_storage

pytestmark = pytest.mark.long
ENVDIR = Path(__file__).parents[4] / "images/postgres/programs/envdir"


def test_each_call_on_the_primary_takes_a_backup(tmp_path: Path) -> None:
    write_scripts(tmp_path / "scripts")
    with google_storage() as storage, place(MAJOR) as database:
        variables = storage.variables("cluster")
        initialise(database)
        pod = Pod(database, variables)
        own = shutil.copytree(database.folder / "environment", tmp_path / "etc/wal-e.d/env")
        environment = pod_environment(database, tmp_path)

        def call(status: int, *overrides: str) -> str:
            command = ["sh", ENVDIR, own, "env", *overrides, tmp_path / "scripts/postgres_backup.sh", database.data]
            ended = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
            assert ended.returncode == status, ended.stderr
            return ended.stderr

        with pod.archiver(), database.running(**pod.settings):
            call(0)
            call(0)
            assert "pass --now" in call(0, "WALG_BACKUP_FROM_REPLICA=true")
            assert "names another archive" in call(1, "WALG_GS_PREFIX=gs://other")
        assert "cannot connect" in call(1)
        assert len(read_contents(open_archive(variables)).backups) == 2
