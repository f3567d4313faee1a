"""Private servers with Debian's pg_cron and TimescaleDB, which the database image preloads."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from localkube.node import previews
from pgherd_instance.config.environment import Role
from pgherd_instance.jobs.backup.integrity import examine
from pgherd_instance.jobs.copy.restored_data import SETTINGS, login, prepare_stopped
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import private_server
from pgherd_instance.postgres.sessions import value
from tests.pgarchive.databases import Database, source
from tests.pgherd_instance.postgres.private_programs import programs_of
from tests.support.host.polling import eventually
from tests.support.servers.timescale import CURRENT, MAJOR, RELEASE, without_timescale, write_timescale

pytestmark = pytest.mark.long

JOBS = """
CREATE EXTENSION pg_cron; CREATE EXTENSION timescaledb;
CREATE TABLE runs (at timestamptz NOT NULL DEFAULT now(), note text); CREATE INDEX ON runs (note);
SELECT create_hypertable('runs', 'at');
SELECT cron.schedule('1 seconds', 'INSERT INTO runs DEFAULT VALUES')
"""
WORKERS = "SELECT count(*) FROM pg_stat_activity WHERE backend_type ~* 'cron|timescale'"


@pytest.fixture(scope="module")
def installation(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("schedulers")
    root = write_timescale(folder / "root", CURRENT)
    for part in (f"usr/lib/postgresql/{MAJOR}", f"usr/share/postgresql/{MAJOR}"):
        shutil.copytree(without_timescale().parents[3] / part, root / part, dirs_exist_ok=True)
    packages = previews.download(folder / "apt", f"postgresql-{MAJOR}-cron", RELEASE)
    subprocess.run(["dpkg-deb", "-x", next(one for one in packages if "-cron_" in one.name), root], check=True)
    return root / f"usr/lib/postgresql/{MAJOR}"


@pytest.fixture
def stopped(installation: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Database]:
    """Data whose job has run."""
    monkeypatch.setenv(f"POSTGRESQL_{MAJOR}", str(installation))
    with source(MAJOR) as made:
        with (made.database.data / "postgresql.conf").open("a") as file:
            file.write("shared_preload_libraries = 'pg_stat_statements,timescaledb,pg_cron'\n")
            file.write("timescaledb.telemetry_level = off\ncron.use_background_workers = on\n")
        with made.database.running() as server:
            server.execute(JOBS)
            eventually(lambda: value(server, "SELECT count(*) FROM runs"), "the job runs")
            assert value(server, WORKERS) >= 2
        yield made.database


def test_no_scheduler_starts(stopped: Database, installation: Path, tmp_path: Path) -> None:
    programs = programs_of(installation, tmp_path)
    for workers, preloaded in (("0", "pg_stat_statements,timescaledb,pg_cron"), ("8", "pg_stat_statements")):
        with (
            private_server(stopped.data, programs, {"max_worker_processes": workers}, os.environ) as socket,
            sessions.connect(login(socket, "postgres")) as server,
        ):
            assert value(server, "SHOW shared_preload_libraries") == preloaded
            assert examine(installation / "bin", socket, "postgres").rows
            assert value(server, WORKERS) == 0


def test_a_restore_can_repair_the_index_of_a_chunk(stopped: Database, installation: Path, tmp_path: Path) -> None:
    with (
        private_server(stopped.data, programs_of(installation, tmp_path), SETTINGS, os.environ) as socket,
        sessions.connect(login(socket, "postgres")) as server,
    ):
        index = value(server, "SELECT oid::regclass::text FROM pg_class WHERE relname ~ '_chunk_runs_note_idx$'")
        before = value(server, "SELECT pg_relation_filenode(%s)", index)
        server.execute(f"REINDEX INDEX {index}".encode())
        assert value(server, "SELECT pg_relation_filenode(%s)", index) != before


def test_data_of_a_timescale_that_the_image_lacks_is_prepared(
    stopped: Database, installation: Path, tmp_path: Path
) -> None:
    """The user can then update the extension."""
    with stopped.running() as server:
        server.execute("UPDATE pg_extension SET extversion = '2.1.0' WHERE extname = 'timescaledb'")
    programs_of(installation, tmp_path / str(MAJOR))
    layout = InstanceLayout(stopped.data, tmp_path, Role("postgres", ""))
    prepare_stopped(layout, stopped.data)
    assert not layout.doubted_indexes.exists()
