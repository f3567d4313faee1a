"""New data whose archive contains unrelated WAL."""

from __future__ import annotations

import shutil
import signal
from pathlib import Path

import pytest
import yaml

from pgarchive.archive import backups, open_archive, read_contents
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.generations import timelines
from pgherd_instance.jobs.copy import clone
from pgherd_instance.system.supervision import PATRONI_YML
from tests.pgherd_instance.jobs.restore.restores import archived, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import archives
from tests.pgherd_instance.pods import Pods, wait


def test_the_next_timeline_is_far_above_those_in_the_archive(tmp_path: Path) -> None:
    archive = open_archive({"WALG_FILE_PREFIX": str(tmp_path)})
    assert timelines.newest(archive) == 0
    wal, base = tmp_path / "wal_005", tmp_path / "basebackups_005"
    wal.mkdir()
    base.mkdir()
    for name in ("000000010000000000000001.lz4", "00000001000000000000000A.lz4", "00000002.history.lz4", "unknown"):
        (wal / name).touch()
    assert timelines.newest(archive) == 2
    assert timelines.after(2) == 65537
    (base / "base_000100010000000000000003_backup_stop_sentinel.json").touch()
    assert timelines.newest(archive) == 65537
    assert timelines.after(65538) == 131073


def test_a_copy_of_data_on_a_later_timeline_begins_after_it() -> None:
    assert timelines.later(65537, 3) == 65537
    assert timelines.later(65537, 65537) == 131073
    assert timelines.later(65537, 131075) == 196609


def test_a_cluster_restored_from_its_own_archive_keeps_archiving_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    archive, variables, patroni = tmp_path / "wal/18", tmp_path / "env", tmp_path / "patroni.yml"
    (archive / "wal_005").mkdir(parents=True)
    (archive / "wal_005/00000002.history.lz4").touch()
    variables.mkdir()
    (variables / "WALG_FILE_PREFIX").write_text(str(archive))
    server = {"bin_dir": f"{tmp_path}/18/bin", FROM_ARCHIVE: {"environment": str(variables)}}
    patroni.write_text(yaml.safe_dump({"postgresql": server}))
    monkeypatch.setenv(PATRONI_YML, str(patroni))
    assert timelines.unused("18") == 65537
    assert timelines.unused("18", {"WALG_FILE_PREFIX": f"{tmp_path}/wal/17"}) == 65537
    assert timelines.unused("18", {"WALG_FILE_PREFIX": f"{archive}/"}) == 0
    copied_from_a_server = clone.without_archives({"WALG_FILE_PREFIX": str(archive), "HOME": "/"})
    assert copied_from_a_server == {"HOME": "/"}
    assert timelines.unused("18", copied_from_a_server) == 65537


@pytest.mark.cluster
def test_a_new_cluster_in_the_directory_of_a_deleted_one(pods: Pods) -> None:
    """The member starts again, archives its WAL and takes its own base backup."""
    (pod,), place = archived(pods, "again", 1)

    def restart() -> None:
        pod.signal(signal.SIGTERM)
        pod.ended()
        pod.start()
        wait("it leads again", pod.is_primary, pod)

    restart()
    history = Path(place["WALG_FILE_PREFIX"], "wal_005", "00000002.history.lz4")
    wait("its second timeline is archived", history.exists, pod)
    previous = len(backups(open_archive(place)))
    pod.end()
    shutil.rmtree(pod.data.parent)
    for name in ("again-config", "again-leader"):
        pods.api.call("DELETE", f"configmaps/{name}")

    pod.start()
    wait("the new cluster leads", pod.is_primary, pod)
    pod.sql("CREATE TABLE counted (id serial PRIMARY KEY)", "INSERT INTO counted SELECT")
    assert pod.sql("SELECT timeline_id FROM pg_control_checkpoint()") == "65537"
    restart()
    pod.sql("INSERT INTO counted SELECT")
    assert pod.sql("SELECT array_agg(id ORDER BY id) FROM counted").startswith("{1,")
    archives(pod)
    assert "Failed to read and parse" not in pod.log(), "Patroni understands its history"
    wait("it has a base backup", lambda: len(backups(open_archive(place))) > previous, pod)


@pytest.mark.cluster
def test_writes_after_a_recovery_from_the_own_archive_can_be_restored(pods: Pods) -> None:
    (pod,), place = archived(pods, "back", 1)
    moment, archive = spoiled(pod), open_archive(place)
    previous = len(backups(archive))
    pod.end()
    shutil.rmtree(pod.data.parent)
    for name in ("back-config", "back-leader"):
        pods.api.call("DELETE", f"configmaps/{name}")

    source = {"CLONE_SCOPE": "back", "CLONE_WALG_FILE_PREFIX": place["WALG_FILE_PREFIX"], "CLONE_TARGET_TIME": moment}
    pod.variables |= {"CLONE_METHOD": "CLONE_WITH_WALG", **source}
    pod.start()
    wait("the recovered cluster leads", pod.is_primary, pod)
    archives(pod)
    timeline = int(pod.sql("SELECT timeline_id FROM pg_control_checkpoint()"))
    assert read_contents(archive).newest_timeline.numbers >= {1, timeline}
    wait("it has a base backup", lambda: len(backups(archive)) > previous, pod)
