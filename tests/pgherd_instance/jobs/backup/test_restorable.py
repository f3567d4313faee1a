"""A pod whose archive breaks takes a full backup, and offers only what can be restored."""

from __future__ import annotations

import json
import shutil
import signal
import subprocess
from pathlib import Path
from typing import Any

import pytest

from pgarchive.archive import backups, open_archive
from pgarchive.archiver.archived_until import last_known_end
from pgarchive.sentinel import Backup
from tests.pgherd_instance import api_server
from tests.pgherd_instance.pods import Pod, running, wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def status(pod: Pod) -> dict[str, Any]:
    return dict(pod.patroni().get("tags", {}).get("archive", {}))


def check_now(pod: Pod) -> None:
    """Let the hourly check run, and wait for its end."""
    (next_run,) = pod.root.glob("**/wal-e.d/env.next")
    state = pod.data.parent / "archiver/backups.json"
    checked = state.stat().st_mtime
    next_run.unlink()
    wait("the archive is checked", lambda: state.stat().st_mtime > checked, pod)


def replaces(pod: Pod, folder: Path, broken: Backup | None) -> Backup:
    """Wait until the restorable range begins with a new full backup, and return that."""

    def replacement() -> Backup | None:
        for newest in backups(open_archive({"WALG_FILE_PREFIX": str(folder)}))[-1:]:
            if newest != broken and status(pod).get("since") == f"{newest.finished:%Y-%m-%dT%H:%M:%SZ}":
                return newest
        return None

    made = wait("the range begins with a new backup", replacement, pod)
    assert (made.parent, made.unchecked, status(pod).keys() & {"broken", "conflict", "unsaved"}) == (None, "", set())
    return made


def test_a_lost_part_an_emptied_bucket_and_a_new_key_each_cause_one_full_backup(api: api_server.ApiServer) -> None:
    with running(api) as pods:
        (folder := pods.folder / "archive").mkdir()
        pods.sandbox.own(folder)
        pod = pods.make("mended-0", 18, WALG_FILE_PREFIX=str(folder))
        pod.start()
        made = replaces(pod, folder, None)
        state = pod.data.parent / "archiver/backups.json"
        unchanged = state.read_text()
        check_now(pod)
        assert state.read_text() == unchanged

        next(folder.glob("basebackups_005/*/tar_partitions/part_001*")).unlink()
        with pytest.raises(subprocess.CalledProcessError):
            pod.run("pgarchive", "verify")
        check_now(pod)
        made = replaces(pod, folder, made)

        for directory in ("owner", "switches", "basebackups_005"):
            shutil.rmtree(folder / directory)
        check_now(pod)
        made = replaces(pod, folder, made)

        pod.signal(signal.SIGTERM)
        pod.ended()
        pod.variables = {**pod.variables, "WALG_LIBSODIUM_KEY": "k" * 32}
        pod.start()
        replaces(pod, folder, made)
        check_now(pod)
        assert len(list(folder.glob("basebackups_005/*.json"))) == 2
        assert not status(pod)["unconfirmed"]
        assert "as it was written" in pod.run("pgarchive", "verify")


def test_damage_is_repaired_without_waiting_for_the_hourly_check(api: api_server.ApiServer) -> None:
    with running(api) as pods:
        (folder := pods.folder / "archive").mkdir()
        pods.sandbox.own(folder)
        pod = pods.make("watched-0", 18, WALG_FILE_PREFIX=str(folder))
        pod.start()
        made = replaces(pod, folder, None)

        with next(folder.glob("basebackups_005/*/tar_partitions/part_001*")).open("r+b") as part:
            part.seek(900)
            part.write(b"changed")
        with pytest.raises(subprocess.CalledProcessError):
            pod.run("pgarchive", "verify")
        replaces(pod, folder, made)


def test_a_failover_during_an_outage_keeps_the_end_of_the_archive(api: api_server.ApiServer) -> None:
    with running(api) as pods:
        (folder := pods.folder / "archive").mkdir()
        pods.sandbox.own(folder)
        primary, replica = (pods.make(f"outage-{number}", 18, WALG_FILE_PREFIX=str(folder)) for number in range(2))
        primary.start()
        replaces(primary, folder, None)
        assert json.loads((folder / "owner/record.json").read_text())["site"]
        replica.start()
        wait("the replica streams", replica.is_streaming, replica)
        wait("the replica knows the end of the archive", lambda: last_known_end(replica.data), replica)

        folder.rename(unmounted := folder.with_name("unmounted"))
        primary.sql("CREATE TABLE unarchived ()")
        end = wait("the primary reports the lag", lambda: status(primary).get("behind"), primary)
        primary.signal(signal.SIGTERM)
        wait("the new primary reports the outage", lambda: status(replica).keys() >= {"problem", "behind"}, replica)
        assert status(replica)["behind"] <= end

        unmounted.rename(folder)
        wait("the archive has caught up", lambda: status(replica).get("within"), replica)
