"""An archive that cannot be written stops a switch before it begins, and never the new server."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from pgarchive.archive import backups, open_archive
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.system.volume import VolumeLayout
from tests.pgherd_instance.jobs.restore.restores import archived, restore_to, rows, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import (
    LOGICAL,
    SOURCE,
    TARGET,
    archives,
    cluster,
    dying,
    report,
    serves,
    upgrade,
)
from tests.pgherd_instance.pods import Pods, wait

pytestmark = pytest.mark.cluster

READ_ONLY, WRITABLE = 0o500, 0o700


def set_mode(top: Path, mode: int) -> None:
    for directory in (top, *filter(Path.is_dir, top.rglob("*"))):
        directory.chmod(mode)


@pytest.mark.long
@pytest.mark.parametrize("scope", ["linked", "logical"])
def test_an_upgrade_checks_the_archive_and_outlasts_its_failure(pods: Pods, scope: str) -> None:
    variables, options = pods.archive(scope), ["--logical"] if scope == "logical" else []
    death = dying(pods.sandbox, "after:finish")
    (pod,) = cluster(pods, scope, 1, **variables, **death, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    pod.sql("DROP TABLE scratch")
    layout, versions = VolumeLayout(pod.data), Path(variables[BUCKETS_DIRECTORY], f"spilo/{scope}/wal")
    old, new = (open_archive({"WALG_FILE_PREFIX": f"{versions}/{major}"}) for major in (SOURCE, TARGET))
    wait("there is a backup", lambda: backups(old), pod)

    set_mode(versions, READ_ONLY)
    assert f"PostgreSQL {TARGET} cannot write to the archive" in upgrade(pod, 1, *options)
    assert serves(pod, SOURCE)

    # The new version's archive passes the check, and fails after the point of no return.
    versions.chmod(WRITABLE)
    write, current = "INSERT INTO counted DEFAULT VALUES", "SELECT pg_walfile_name(pg_current_wal_lsn())"
    segment = pod.sql(write, current, "SELECT pg_switch_wal()").splitlines()[-2]
    content = (pod.data / "pg_wal" / segment).read_bytes()
    upgrade(pod, 1, *options)
    wait("it dies", lambda: pod.process is not None and pod.process.poll() is not None, pod, lives=False)
    pod.end()
    assert not (versions / str(TARGET)).exists()
    versions.chmod(READ_ONLY)
    pod.variables = {name: value for name, value in pod.variables.items() if name != "PGHERD_TEST_DEATH"}
    pod.start()
    wait("the new version serves", lambda: serves(pod, TARGET), pod)
    wait("the upgrade ends", lambda: report(pods, pod).get("phase") == "done", pod)
    pod.sql(write, "SELECT pg_switch_wal()")
    wait("the problem is named", lambda: str(versions) in archive_status.read(pod.data).get("problem", ""), pod)
    assert not layout.old.exists()
    assert not old.wal.has(segment)

    set_mode(versions, WRITABLE)
    wait("the old version's WAL is uploaded", lambda: not layout.unsent_wal.exists(), pod)
    assert b"".join(old.wal.read(segment)) == content
    wait("the new version has a backup", lambda: (versions / str(TARGET)).exists() and backups(new), pod)
    archives(pod)


@pytest.mark.long
def test_the_last_step_is_repeated_until_it_succeeds(pods: Pods) -> None:
    (pod,) = cluster(pods, "repeated", 1)
    layout = VolumeLayout(pod.data)
    pod.run("mkdir", "-p", str(pod.data / "stuck/inside"))
    (pod.data / "stuck").chmod(READ_ONLY)
    assert upgrade(pod, 1) == ""
    wait("the old directory cannot be deleted", lambda: "Permission denied: 'inside'" in pod.log(), pod)
    assert serves(pod, TARGET)
    (layout.old / "stuck").chmod(WRITABLE)
    wait("the upgrade ends", lambda: report(pods, pod)["phase"] == "done", pod)
    assert not layout.old.exists()


def test_a_restore_checks_the_archive(pods: Pods) -> None:
    (pod,), place = archived(pods, "unwritable", 1)
    moment, directory = spoiled(pod), Path(place["WALG_FILE_PREFIX"])
    set_mode(directory, READ_ONLY)
    with pytest.raises(subprocess.CalledProcessError) as refusal:
        restore_to(pod, moment)
    assert "cannot write to the archive" in refusal.value.stderr
    set_mode(directory, WRITABLE)
    restore_to(pod, moment)
    wait("the restored data serves", lambda: pod.is_primary() and rows(pod) == "20000", pod)
    assert not list(directory.rglob("write-probe-*"))
