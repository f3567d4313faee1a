"""A restore in place continues after a restart of the pod or an outage of the store."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from pgarchive.restore.restore import MARK
from pgherd_instance.system.volume import REPLAYING, VolumeLayout
from tests.pgherd_instance.jobs.restore.restores import MAJOR, archived, restore_to, rows, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import job_program, report, restarted
from tests.pgherd_instance.pods import Pods, wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_an_outage_and_a_restart_repeat_nothing(pods: Pods) -> None:
    (pod,), place = archived(pods, "again", 1)
    archive, layout = Path(place["WALG_FILE_PREFIX"]), VolumeLayout(pod.data)
    pod.sql("CREATE TABLE early ()")
    moment = spoiled(pod)
    (last_part,) = archive.glob("basebackups_005/*/tar_partitions/pg_control*")
    last_part.chmod(0)
    with pytest.raises(subprocess.CalledProcessError):
        restore_to(pod, moment)
    assert "repeat the command within an hour" in report(pods, pod)["message"]
    last_part.chmod(0o644)
    witness = layout.new / "witness"
    witness.touch()

    settings = layout.new / "postgresql.auto.conf"
    usual = settings.read_text()
    settings.write_text(f"{usual}recovery_min_apply_delay = '1h'\n")
    job = pod.begin(f"PGVERSION={MAJOR}", *job_program(pod), "1", "--past", moment)
    wait("it replays", lambda: (layout.new / "postmaster.pid").exists(), pod)
    pod.end()
    job.wait()
    settings.write_text(usual)
    pod.start()
    wait("the current data serves", lambda: pod.is_primary() and rows(pod) == "0", pod)
    restore_to(pod, moment)
    wait("the past serves", lambda: pod.is_primary() and rows(pod) == "20000", pod)
    assert {file.name for file in pod.data.glob("*")} & {witness.name, REPLAYING, MARK} == {witness.name}


def test_data_behind_the_last_leader_serves_after_the_lock_has_expired(pods: Pods) -> None:
    (pod,), _ = archived(pods, "slow", 1)
    moment = spoiled(pod)
    usual = restarted(pod, "before:announce")
    restore_to(pod, moment)
    wait("it dies", lambda: pod.process.poll() is not None, pod, lives=False)
    pod.end()
    expired = {"leader": None, "optime": str(2**40)}
    pods.api.call("PATCH", "configmaps/slow-leader", {"metadata": {"annotations": expired}})
    pod.variables = usual
    pod.start()
    wait("the past serves", lambda: pod.is_primary() and rows(pod) == "20000", pod)


def test_a_damaged_backup_leaves_no_copy_and_an_abandoned_one_is_deleted(pods: Pods) -> None:
    (pod,), place = archived(pods, "left", 1)
    pod.sql("CREATE TABLE early ()")
    segment = pod.sql("SELECT pg_walfile_name(pg_switch_wal())")
    archive, moment, layout = Path(place["WALG_FILE_PREFIX"]), spoiled(pod), VolumeLayout(pod.data)
    (last_part,) = archive.glob("basebackups_005/*/tar_partitions/pg_control*")
    last_part.chmod(0)
    with pytest.raises(subprocess.CalledProcessError):
        restore_to(pod, moment)
    assert layout.has_unfinished_restore()
    pod.run(pod.sandbox.python, "-m", "pgherd_instance", "delete-restore")
    assert not layout.new.exists()

    last_part.chmod(0o644)
    for damaged in (*archive.glob(f"wal_005/{segment}*"), last_part):
        damaged.write_bytes(b"damaged")
        with pytest.raises(subprocess.CalledProcessError):
            restore_to(pod, moment)
        assert damaged.name in report(pods, pod)["message"]
        assert not layout.new.exists()
