"""Verdicts of backup proofs: only damage fails a backup, and a fault of the checker leaves it untested."""

from __future__ import annotations

import contextlib
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest
from google_crc32c import extend as crc32c

from pgarchive import manifest, proof
from pgarchive.archive import Archive, open_archive
from pgarchive.commands.backups import described
from pgarchive.proof import Proof
from pgherd.client.recovery.base_backups import backup_notes
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from pgherd_instance.jobs.backup import archive_status, integrity
from pgherd_instance.jobs.backup.prove_backup import Evidence
from pgherd_instance.system.volume import VolumeLayout
from tests.pgarchive.timelines import full_backup
from tests.pgherd_instance import api_server
from tests.pgherd_instance.jobs.upgrade.upgrades import archives
from tests.pgherd_instance.pods import Pod, Pods, running, wait
from tests.pgherd_instance.small_disks import small_disk
from tests.support.host.polling import eventually

MAJOR = 18
LEGAL = (
    "CREATE TABLE item AS SELECT generate_series(1, 1000) AS n",
    "CREATE INDEX item_n ON item (n)",
    "CREATE MATERIALIZED VIEW unfilled AS SELECT 1 WITH NO DATA",
    "CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no DDL''; END'",
    "CREATE EVENT TRIGGER frozen ON ddl_command_start WHEN TAG IN ('CREATE EXTENSION') EXECUTE FUNCTION refuse()",
    "ALTER EVENT TRIGGER frozen ENABLE ALWAYS",
    "CREATE DATABASE half_dropped",
    "UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'half_dropped'",
    "ALTER DATABASE template1 ALLOW_CONNECTIONS false",
    "BEGIN; CREATE TABLE pending (); LOCK item; PREPARE TRANSACTION 'pending'",
)


@dataclass(frozen=True)
class Proofs:
    """A primary with a base backup, its archive, and a pod for proofs."""

    source: Pod
    checker: Pod
    folder: Path

    @property
    def archive(self) -> Archive:
        return open_archive({"WALG_FILE_PREFIX": str(self.folder)})

    def verdict(self) -> str:
        """Run a new proof, and return the warnings of ``pgherd backups``."""
        for file in self.folder.glob("*/*/proof.json"):
            file.unlink()
        archives(self.source)
        with contextlib.suppress(subprocess.CalledProcessError):
            self.checker.run(self.checker.sandbox.python, "-m", "pgherd_instance", "prove-backup")
        entries = described(self.archive)
        return " ".join(backup_notes(entries)) or ("proved" if entries[-1]["proof"] else "no verdict")


def start(pods: Pods, scope: str, major: int = MAJOR) -> Proofs:
    variables = pods.archive(scope)
    source = pods.make(f"{scope}-0", major, **variables)
    source.start()
    wait("it leads", source.is_primary, source)
    folder = Path(variables[BUCKETS_DIRECTORY], f"spilo/{scope}/wal/{major}")
    wait("there is a backup", lambda: list(folder.glob("*/*_sentinel.json")), source)
    return Proofs(source, pods.make(f"{scope}-proof-0", major, **variables, SCOPE=scope), folder)


@pytest.fixture(scope="module", params=[MAJOR, pytest.param(12, marks=pytest.mark.long)])
def proofs(api: api_server.ApiServer, request: pytest.FixtureRequest) -> Iterator[Proofs]:
    """PostgreSQL 12 has neither ``pg_verifybackup`` nor ``pg_amcheck``."""
    with running(api) as pods:
        yield start(pods, f"checked{request.param}", request.param)


@pytest.mark.cluster
def test_a_volume_that_is_too_small_leaves_the_backup_untested(proofs: Proofs) -> None:
    with small_disk(proofs.checker.root / "home/postgres/pgdata", 20) as is_small:
        if not is_small:
            pytest.skip("mounting a small file system needs root")
        assert "was not tested: 20 MiB are free on the volume" in proofs.verdict()
    assert described(proofs.archive)[-1]["proof"] is None
    VolumeLayout(proofs.source.data).check_needed.touch()
    wait("the member reports it", lambda: "test_failed" in archive_status.read(proofs.source.data), proofs.source)


@pytest.mark.cluster
def test_a_missing_library_leaves_the_backup_untested(proofs: Proofs) -> None:
    proofs.source.sql(
        "CREATE FUNCTION own(int) RETURNS int IMMUTABLE LANGUAGE internal AS 'int4abs'",
        "CREATE TABLE indexed AS SELECT 1 AS n",
        "CREATE INDEX ON indexed (own(n))",
        "UPDATE pg_proc SET prolang = 13, probin = '$libdir/not_in_the_image' WHERE proname = 'own'",
    )
    verdict = proofs.verdict()
    proofs.source.sql("DROP FUNCTION own CASCADE")
    assert "was not tested" in verdict
    assert "not_in_the_image" in verdict
    assert not list(proofs.folder.glob("holds/*"))


@pytest.mark.cluster
def test_a_terminated_proof_does_not_keep_the_archive_in_use(proofs: Proofs) -> None:
    """Deleting a cluster terminates its proof, and the user may delete the archive next."""
    for file in proofs.folder.glob("*/*/proof.json"):
        file.unlink()
    with proofs.checker.begin(proofs.checker.sandbox.python, "-m", "pgherd_instance", "prove-backup") as process:
        eventually(lambda: list(proofs.folder.glob("holds/*")), "the proof reads the backup")
        process.terminate()
    assert process.returncode == 128 + signal.SIGTERM
    assert not list(proofs.folder.glob("holds/*"))


@pytest.mark.cluster
def test_a_damaged_index_fails_the_backup(proofs: Proofs) -> None:
    proofs.source.sql(
        "CREATE TABLE lying AS SELECT generate_series(1, 100) AS n",
        "CREATE INDEX lying_n ON lying (n) WHERE n < 50",
        "UPDATE pg_index SET indpred = NULL WHERE indexrelid = 'lying_n'::regclass",
    )
    verdict = proofs.verdict()
    proofs.source.sql("DROP TABLE lying")
    assert "failed verification" in verdict
    assert "lacks matching index tuple" in verdict


@pytest.mark.cluster
def test_a_damaged_wal_file_fails_the_backup(proofs: Proofs) -> None:
    archives(proofs.source)
    name = proofs.source.sql("SELECT last_archived_wal FROM pg_stat_archiver")
    [file] = proofs.folder.glob(f"wal_005/{name}.lz4")
    content = file.read_bytes()
    file.write_bytes(content[: len(content) // 2])
    verdict = proofs.verdict()
    file.write_bytes(content)
    assert f"failed verification: wal_005/{file.name}" in verdict


@pytest.mark.cluster
def test_legal_states_are_no_damage(proofs: Proofs) -> None:
    source = proofs.source
    source.configure({"postgresql": {"parameters": {"max_prepared_transactions": 5}}})
    wait("a restart is pending", lambda: source.patroni().get("pending_restart"), source)
    source.run("patronictl", "restart", source.name.removesuffix("-0"), "--force")
    source.sql(*LEGAL)
    assert proofs.verdict() == "proved"


@pytest.mark.parametrize("content", [b"rows", b"rowz", b"row", None])
def test_files_are_compared_without_the_program_for_it(tmp_path: Path, content: bytes | None) -> None:
    entry = manifest.Entry("table", 4, 0, crc32c(0, b"rows"))
    (tmp_path / integrity.MANIFEST).write_bytes(b"".join(manifest.manifest(full_backup(2), [entry])))
    if content:
        (tmp_path / "table").write_bytes(content)
    with contextlib.nullcontext() if content == b"rows" else pytest.raises(integrity.Unsound, match="table"):
        integrity.compare_files(tmp_path, tmp_path / "no programs")


@pytest.mark.parametrize(
    ("problem", "counts"),
    [
        ("the volume has 375 MB free, too little for 553 MB of data", False),
        ('a table cannot be read: materialized view "m" has not been populated\nHINT:  Use REFRESH', False),
        ('pg_amcheck: btree index "a.b.c": ERROR: could not access file "$libdir/vector": No such file', False),
        ('pg_verifybackup: error: "tablespace_map" is present in the manifest but not on disk', False),
        ("pg_amcheck: status -9", False),
        ('pg_amcheck: heap table "a.b.c", block 0, offset 1: bad btree index "d": could not access file', True),
        ("PostgreSQL exited with status 1 before its recovery was complete; see above", True),
        ("part_001.tar.lz4: the compressed content ends too early", True),
    ],
)
def test_wrong_verdicts_of_earlier_versions_do_not_stop_retention(tmp_path: Path, problem: str, counts: bool) -> None:
    archive, backup = open_archive({"WALG_FILE_PREFIX": str(tmp_path)}), full_backup(2)
    proof.write(archive, backup.name, Proof(datetime.now(UTC), 1, problem))
    assert (proof.read(archive, backup.name) is not None) == counts


@pytest.mark.parametrize(
    ("record", "is_damage"),
    [
        ("client backend XX001 ERROR:  invalid page in block 0 of relation base/5/16384", True),
        ('client backend 58P01 ERROR:  could not open file "base/5/16384": No such file or directory', True),
        ("startup XX000 PANIC:  WAL contains references to invalid pages", True),
        ("postmaster 53200 FATAL:  could not map anonymous shared memory: Cannot allocate memory", False),
        ('startup 53100 FATAL:  could not extend file "base/5/16384": No space left on device', False),
        ("startup XX000 FATAL:  resource manager with ID 129 not registered", False),
        ("client backend 22023 FATAL:  database locale is incompatible with operating system", False),
    ],
)
def test_only_some_errors_of_the_server_prove_damage(record: str, is_damage: bool) -> None:
    found = Evidence()
    found.add(f"2026-01-01 00:00:00.000 UTC [7] {record}\n")
    assert (bool(found.damage), found.error) == (is_damage, record.partition(":  ")[2])


@pytest.mark.parametrize(("pid", "is_damage"), [(7, True), (8, False)])
def test_the_startup_process_is_recognized_without_its_type(pid: int, is_damage: bool) -> None:
    found = Evidence()
    found.add("2026-01-01 00:00:00.000 UTC [7]  00000 LOG:  database system was interrupted; last known up at 00:00\n")
    found.add(f"2026-01-01 00:00:00.000 UTC [{pid}]  XX000 PANIC:  WAL contains references to invalid pages\n")
    assert bool(found.damage) == is_damage
