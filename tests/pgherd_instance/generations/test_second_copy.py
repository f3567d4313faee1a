"""Replicas keep their old data while only the leader has the new data."""

from __future__ import annotations

import contextlib
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from pgherd_instance.generations.second_copy import LEAST_PATIENCE, OTHERS_BEGIN_WITHIN, Situation, why_wait
from pgherd_instance.system.volume import VolumeLayout, major_of
from tests.pgherd_instance.jobs.restore.restores import MAJOR, archived, name_data, restore_to, rows, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import SOURCE, TARGET, cluster, is_sound, report, serves
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.pgherd_instance.small_disks import fill, small_disk

ALONE = Situation(waited=OTHERS_BEGIN_WITHIN, idle=OTHERS_BEGIN_WITHIN, size=2**30)
IDENTIFIER = "SELECT system_identifier FROM pg_control_system()"


@pytest.mark.parametrize(
    ("situation", "waits"),
    [
        (replace(ALONE, idle=0), True),
        (replace(ALONE, idle=0, has_second_copy=True), False),
        (ALONE, False),
        (replace(ALONE, backup_is_pending=True), True),
        (replace(ALONE, backup_is_pending=True, commits_wait=True), False),
        (replace(ALONE, idle=0, waited=LEAST_PATIENCE + 100), True),
        (replace(ALONE, idle=0, waited=LEAST_PATIENCE + 110, backup_is_pending=True), False),
    ],
)
def test_the_wait_lasts_only_while_another_copy_is_under_way(situation: Situation, waits: bool) -> None:
    assert bool(why_wait(situation)) is waits


def loses_leader_during_copy(pods: Pods, leader: Pod, replica: Pod) -> dict[str, str]:
    """End the leader as soon as the replica's data directory is empty. Return the replica's report."""
    wait("the replica makes way", lambda: not major_of(replica.data), leader, replica)
    leader.end()
    wait("it misses the leader", lambda: "backup" in report(pods, replica, "former-data"), replica)
    return report(pods, replica, "former-data")


@pytest.mark.cluster
@pytest.mark.long
def test_the_only_replica_returns_to_its_data_after_a_restore(pods: Pods) -> None:
    (first, second), place = archived(pods, "only", 2)
    first.configure({"synchronous_mode": True})
    moment, previous = spoiled(first), first.sql(IDENTIFIER)
    Path(place["WALG_FILE_PREFIX"], "basebackups_005").chmod(0o555)
    restore_to(first, moment, 2)
    offered = loses_leader_during_copy(pods, first, second)
    assert (offered["identifier"], offered["backup"]) == (previous, "missing")

    name_data(pods, "only", previous)
    wait("the previous data serves", lambda: second.is_primary() and rows(second) == "0", second)
    assert report(pods, second, "former-data") == {}


@pytest.mark.cluster
@pytest.mark.long
def test_the_keeper_of_an_upgrade_returns_to_its_data_before_its_copy_is_complete(pods: Pods) -> None:
    first, second = cluster(pods, "keeper", 2)
    previous = first.sql(IDENTIFIER)
    with first.begin(f"PGVERSION={TARGET}", "python3", f"{first.root}/scripts/inplace_upgrade.py", "2"):
        assert loses_leader_during_copy(pods, first, second)["identifier"] == previous
    name_data(pods, "keeper", previous)
    wait("the previous version serves", lambda: serves(second, SOURCE), second)
    is_sound(second, SOURCE)


@pytest.mark.cluster
@pytest.mark.long
def test_without_space_one_replica_lets_the_other_go_first(pods: Pods) -> None:
    variables = {**pods.archive("tight"), "KUBERNETES_USE_CONFIGMAPS": "true"}
    first, *replicas = made = [pods.make(f"tight-{number}", MAJOR, **variables) for number in range(3)]
    with contextlib.ExitStack() as stack:
        for pod in replicas:
            if not stack.enter_context(small_disk(pod.root / "home/postgres/pgdata", 500)):
                pytest.skip("mounting a small file system needs root")
            stack.callback(pod.end)
        first.start()
        wait("it has a backup", lambda: list(pods.folder.glob("archive-tight/**/*_stop_sentinel.json")), first)
        for pod in replicas:
            pod.start()
        wait("both stream", lambda: all(pod.is_streaming() for pod in replicas), *made)
        moment = spoiled(first)
        for pod in replicas:
            wait("it has replayed", lambda pod=pod: pod.sql("SELECT n FROM later") == "1", pod)
            fill(pod, leaving=110 << 20)
        restore_to(first, moment, 3)

        def all_follow() -> bool:
            assert any((pod.data / "global/pg_control").exists() for pod in replicas), "only the leader has data"
            return all(pod.is_streaming() and rows(pod) == "20000" for pod in replicas)

        wait("both have the restored data", all_follow, *made)
        assert sum("has no space for a second copy" in pod.log() for pod in replicas) == 1
        assert not any(VolumeLayout(pod.data).fallback.exists() for pod in replicas)


@pytest.mark.cluster
@pytest.mark.long
def test_an_emptied_member_does_not_restore_the_data_from_before_the_switch(pods: Pods) -> None:
    """The volume was lost before the archive learned of the switch."""
    (pod,), _ = archived(pods, "emptied", 1)
    emptied = VolumeLayout(pod.data.with_name("other") / "data")
    pod.run("mkdir", "-p", str(emptied.data))
    options = f"--datadir={emptied.data}", f"--environment={pod.root}/run/etc/wal-e.d/env", "--no_leader=1"
    emptied.unproven.write_text("8")
    with pytest.raises(subprocess.CalledProcessError) as refusal:
        pod.run(f"{pod.root}/scripts/walg_restore.sh", *options)
    assert f"has system identifier {pod.sql(IDENTIFIER)}, not 8" in refusal.value.stderr
