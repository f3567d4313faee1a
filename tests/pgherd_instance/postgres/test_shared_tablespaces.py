"""A second server that replays the member's WAL never writes to the member's tablespaces."""

from __future__ import annotations

import contextlib
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from pgarchive.archive import backups, open_archive
from pgarchive.commands.backups import described
from pgherd.client.recovery.base_backups import backup_notes
from tests.pgherd_instance.jobs.restore.restores import archived, restore_to, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import LOGICAL, archives, cluster, upgrade
from tests.pgherd_instance.pods import Pod, Pods, wait

pytestmark = pytest.mark.cluster


def create_tablespace(pod: Pod) -> Path:
    """Create one with a table of 100 rows, and return its location."""
    location = pod.data.with_name("space")
    pod.run("mkdir", str(location))
    pod.sql(
        f"CREATE TABLESPACE space LOCATION '{location}'",
        "CREATE TABLE spaced (n int) WITH (autovacuum_enabled = off) TABLESPACE space",
        "INSERT INTO spaced SELECT generate_series(1, 100)",
        "CHECKPOINT",
    )
    return location


def files(location: Path) -> dict[Path, bytes]:
    """Read the disk, because the server's cache would hide the damage."""
    return {file: file.read_bytes() for file in location.rglob("*") if file.is_file()}


def prove(pod: Pod) -> None:
    with contextlib.suppress(subprocess.CalledProcessError):
        pod.run(pod.sandbox.python, "-m", "pgherd_instance", "prove-backup")


@pytest.mark.long
def test_a_proof_needs_a_backup_that_has_the_tablespace(pods: Pods) -> None:
    (pod,), variables = archived(pods, "proved", 1, PGARCHIVE_TAIL_SECONDS="0")
    archive = open_archive(variables)
    location = create_tablespace(pod)
    archives(pod)
    pod.sql("INSERT INTO spaced SELECT generate_series(101, 150)", "CHECKPOINT")
    live = files(location)

    prove(pod)
    assert files(location) == live
    assert "was not tested: a tablespace was created after" in " ".join(backup_notes(described(archive)))

    pod.run(pod.sandbox.python, "-m", "pgherd_instance", "request-backup", "with-the-tablespace")
    wait("there is a second backup", lambda: len(backups(archive)) == 2, pod)
    prove(pod)
    assert files(location) == live
    assert described(archive)[-1]["proof"]["problem"] == ""

    pod.sql("DROP TABLE spaced", "DROP TABLESPACE space")
    archives(pod)
    (verdict,) = Path(variables["WALG_FILE_PREFIX"]).glob("*/*/proof.json")
    verdict.unlink()
    prove(pod)
    assert described(archive)[-1]["proof"]["problem"] == ""


def test_a_restore_in_place_does_not_use_the_location_of_a_dropped_tablespace(pods: Pods) -> None:
    """The member can use that location again at any time."""
    (pod,), _ = archived(pods, "dropped", 1)
    location = create_tablespace(pod)
    target = spoiled(pod)
    pod.sql("DROP TABLE spaced", "DROP TABLESPACE space")
    with pytest.raises(subprocess.CalledProcessError) as refusal:
        restore_to(pod, target)
    assert "does not support tablespaces. To fix: restore into a new cluster" in refusal.value.stderr
    assert files(location) == {}


def test_a_clone_on_the_same_machine_does_not_use_the_location_of_its_source(pods: Pods) -> None:
    (source,), variables = archived(pods, "source", 1)
    location = create_tablespace(source)
    origin = {"CLONE_WALG_FILE_PREFIX": variables["WALG_FILE_PREFIX"], "CLONE_TARGET_TIME": spoiled(source)}
    source.sql("INSERT INTO spaced SELECT generate_series(101, 150)", "CHECKPOINT")
    live = files(location)
    clone = pods.make("clone-0", source.major, CLONE_SCOPE="source", CLONE_METHOD="CLONE_WITH_WALG", **origin)
    clone.start()
    wait("it leads or refuses", lambda: "would share its files" in clone.log() or clone.is_promoted(), clone)
    assert files(location) == live
    assert not clone.is_promoted()


@pytest.mark.long
def test_a_replica_on_the_same_machine_does_not_use_the_location_of_its_primary(pods: Pods) -> None:
    primary, replica = cluster(pods, "replicated", 2)
    create_tablespace(primary)
    links = replica.data / "pg_tblspc"

    def has_refused() -> bool:
        return any("Tablespace/CREATE" in log.read_text() for log in replica.data.parent.glob("pg_log/*"))

    wait("the replica reaches the record", lambda: has_refused() or any(links.iterdir()), replica)
    assert not any(links.iterdir())
    assert primary.sql("SELECT count(*) FROM spaced") == "100"


@pytest.mark.long
def test_a_tablespace_that_is_created_during_a_logical_upgrade(pods: Pods) -> None:
    """An open transaction holds the upgrade after its copy, and before the replay."""
    (pod,) = cluster(pods, "upgraded", 1, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    location = pod.data.with_name("space")
    pod.run("mkdir", str(location))
    pod.sql("DROP TABLE scratch")
    password = pod.variables["PGPASSWORD_SUPERUSER"]
    with ThreadPoolExecutor() as pool:
        with psycopg.connect(host=pod.address, user="postgres", password=password) as transaction:
            transaction.execute("SELECT txid_current()")
            complaint = pool.submit(upgrade, pod, 1, "--logical")
            slots = "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'"
            wait("the upgrade waits for the transaction", lambda: pod.sql(slots), pod)
            pod.sql(f"CREATE TABLESPACE space LOCATION '{location}'", "CREATE DATABASE spaced TABLESPACE space")
            live = files(location)
        complaint.result()
    assert files(location).keys() >= live.keys()
    assert "does not support tablespaces. To fix: upgrade in place" in complaint.result()
