"""A pod whose archive breaks takes a full backup, and offers only what can be restored."""

from __future__ import annotations

import shutil
import signal
import subprocess
from pathlib import Path
from typing import Any

import pytest

from pgarchive.archive import backups, open_archive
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
