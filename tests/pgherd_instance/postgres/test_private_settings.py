"""A private server has the cluster's libraries and limits, and runs no worker of an extension."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml
from psycopg import sql

from pgherd_instance.config import extension_images
from pgherd_instance.config.environment import Role
from pgherd_instance.jobs.backup.integrity import examine
from pgherd_instance.jobs.copy.restored_data import login
from pgherd_instance.jobs.logical_upgrade import subscriber
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.private_settings import Libraries
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import MissingLibrary, private_server, recovered
from pgherd_instance.postgres.sessions import Session, value
from pgherd_instance.replication import sequences, subscriptions
from pgherd_instance.system.supervision import PATRONI_YML
from tests.pgarchive.databases import Source, restore_command, source
from tests.pgherd_instance.postgres.private_programs import programs_of
from tests.support.servers.postgresql_server import binaries, pinned
from tests.support.servers.preloaded_extensions import OWN, WRITE_RECORD, extended, using_extended

MAJOR = 18
WITH_WORKER = "pg_prewarm"
"""Like a scheduler, this library starts a background worker."""
WORKERS = "SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'autoprewarm|logical replication'"
PRELOADED = "SHOW shared_preload_libraries"


@dataclass(frozen=True)
class Backup:
    """A copy of stopped data. The WAL after it has a record of the extension, and then a commit."""

    data: Path
    original: Source

    def preloads(self, libraries: str) -> None:
        (self.data / "postgresql.conf").write_text(f"shared_preload_libraries = '{libraries}'\n")

    def recovered(self, installation: Path) -> AbstractContextManager[str]:
        programs = programs_of(installation, self.data.with_name(installation.name))
        return recovered(self.data, programs, {"restore_command": restore_command(self.original.root)}, os.environ)

    @contextmanager
    def session(self) -> Iterator[Session]:
        with self.recovered(extended(MAJOR)) as socket, sessions.connect(login(socket, "postgres")) as server:
            assert value(server, "SELECT n FROM indexed WHERE n = 2") == 2
            yield server


@pytest.fixture(scope="module")
def original() -> Iterator[Source]:
    with using_extended(MAJOR), source(MAJOR) as made:
        database = made.database
        with (database.data / "postgresql.conf").open("a") as file:
            file.write(f"shared_preload_libraries = '$libdir/{OWN}, pgaudit, {WITH_WORKER}, pg_stat_statements'\n")
            file.write("max_locks_per_transaction = 200\ntrack_commit_timestamp = on\n")
        with database.running() as server:
            server.execute(f"CREATE EXTENSION {OWN}; CREATE EXTENSION pgaudit; CREATE EXTENSION pg_stat_statements")
            server.execute("CREATE TABLE indexed AS SELECT 1 AS n; CREATE INDEX ON indexed USING own_index (n)")
        shutil.copytree(database.data, database.folder / "backup")
        with database.running(**made.archiving) as server:
            server.execute(WRITE_RECORD)
            server.execute("INSERT INTO indexed VALUES (2)")
        yield made


@pytest.fixture
def backup(original: Source, tmp_path: Path) -> Backup:
    return Backup(shutil.copytree(original.database.folder / "backup", tmp_path / "data"), original)


@pytest.mark.system
def test_a_recovery_has_the_settings_of_its_backup(backup: Backup) -> None:
    with backup.recovered(extended(MAJOR)) as socket, sessions.connect(login(socket, "postgres")) as server:
        assert value(server, "SELECT count(pg_xact_commit_timestamp(xmin)) FROM indexed") == 2
        assert value(server, "SHOW max_locks_per_transaction") == "200"
        assert value(server, WORKERS) == 0
        assert examine(binaries(MAJOR) / "bin", socket, "postgres").rows
        server.execute("CREATE ROLE kept PASSWORD 'secret'")
        assert value(server, "SELECT count(*) FROM pg_stat_statements WHERE query ~ 'secret'") == 0


@pytest.mark.system
def test_a_library_that_the_image_lacks_is_named(backup: Backup) -> None:
    lacks = rf"\(resource manager 137\)\. This pod lacks the library {OWN}, pgaudit for PostgreSQL 18\. To fix: add"
    with pytest.raises(MissingLibrary, match=lacks), backup.recovered(pinned(MAJOR)):
        pytest.fail("it has recovered")


@pytest.mark.system
def test_a_library_that_was_added_after_the_backup(backup: Backup, monkeypatch: pytest.MonkeyPatch) -> None:
    backup.preloads("")
    with pytest.raises(MissingLibrary, match="Neither the backup nor this cluster preloads"), backup.session():
        pytest.fail("it has recovered")
    monkeypatch.setenv(extension_images.VARIABLE, json.dumps([{"name": "own", "image": "own:1", "preload": [OWN]}]))
    with backup.session() as server:
        assert value(server, PRELOADED) == OWN


@pytest.mark.system
def test_a_broken_library_of_the_backup_is_left_out(
    backup: Backup, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "broken.so").write_text("no library")
    backup.preloads(f"{tmp_path}/broken.so")
    member(tmp_path, monkeypatch, OWN)
    with backup.session() as server:
        assert value(server, PRELOADED) == OWN


@pytest.mark.system
def test_a_server_with_workers_loads_no_library_that_starts_one(backup: Backup, tmp_path: Path) -> None:
    programs = programs_of(extended(MAJOR), tmp_path / "installation")
    with (
        private_server(backup.data, programs, {"max_worker_processes": "8"}, os.environ) as socket,
        sessions.connect(login(socket, "postgres")) as server,
    ):
        assert value(server, PRELOADED) == f"{OWN},pgaudit,pg_stat_statements"
        server.execute("INSERT INTO indexed VALUES (3); DROP TABLE indexed")


def member(folder: Path, monkeypatch: pytest.MonkeyPatch, libraries: str) -> Path:
    """Write the patroni.yml of a member, and return its data directory."""
    data = folder / "running"
    data.mkdir()
    section = {"data_dir": str(data), "parameters": {"shared_preload_libraries": libraries}}
    (folder / "patroni.yml").write_text(yaml.safe_dump({"postgresql": section}))
    monkeypatch.setenv(PATRONI_YML, str(folder / "patroni.yml"))
    return data


def test_the_last_value_of_each_side_counts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    running = member(tmp_path, monkeypatch, "kept")
    (running / "postgresql.auto.conf").write_text("shared_preload_libraries = 'altered'\n")
    (tmp_path / "postgresql.base.conf").write_text("shared_preload_libraries = 'overridden'\n")
    (tmp_path / "postgresql.conf").write_text(
        "Shared_Preload_Libraries 'bg_mon, \"$libdir/kept.so\",removed'  # why\n#shared_preload_libraries = 'no'\n"
    )
    libraries = Libraries.of(tmp_path)
    assert libraries == Libraries(["bg_mon", "kept", "removed"], ["kept", "altered"])
    assert libraries.dropped == ["removed"]


@pytest.mark.long
@pytest.mark.parametrize("major", [17, 18])
def test_a_subscriber_takes_16000_tables_and_sequences(tmp_path: Path, major: int) -> None:
    with source(major) as old:
        database, programs = old.database, programs_of(binaries(major), tmp_path / str(major))
        with database.running(wal_level="logical") as server:
            for first in range(0, 16_000, 500):
                tables = (f"CREATE TABLE t{n} (); CREATE SEQUENCE s{n}" for n in range(first, first + 500))
                server.execute(";".join(tables).encode())
            server.execute("CREATE PUBLICATION everything FOR ALL TABLES")
        data = shutil.copytree(database.data, tmp_path / "data")
        settings = subscriber.settings(InstanceLayout(data, tmp_path, Role("postgres", "")), 1, str(major))
        with (
            database.running(wal_level="logical") as ahead,
            private_server(data, programs, settings, os.environ, locks_all_tables=True) as socket,
            sessions.connect(f"host={socket} port={subscriber.PORT} user=postgres") as behind,
        ):
            subscriptions.create(behind, "everything", database.conninfo, "everything", copy_data=False)
            assert value(behind, "SELECT count(*) FROM pg_subscription_rel") == 16_000
            assert value(behind, "SHOW max_locks_per_transaction") == "64", "the replicas would see another value"
            # The target of an import has no more room.
            behind.execute("SELECT setval('s15999', 7)")
            sequences.copy(behind, ahead, [sql.Identifier(f"s{n}") for n in range(16_000)])
            assert value(ahead, "SELECT nextval('s15999')") == 8
