"""Each file of the archive is readable, but its WAL does not lead to the last commit."""

from __future__ import annotations

import re
import shutil
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgarchive.archive import open_archive
from pgarchive.commands.backups import described
from pgherd_instance.postgres import recovery_report
from pgherd_instance.system.volume import VolumeLayout
from tests.pgarchive.pasts import break_link, lost_after
from tests.pgarchive.servers import MAJOR
from tests.pgherd_instance.jobs.restore.restores import archived, restore_to, rows
from tests.pgherd_instance.jobs.upgrade.upgrades import archives
from tests.pgherd_instance.pods import Pod, Pods, wait

pytestmark = pytest.mark.cluster

CAUSE = "record with incorrect prev-link"


def cure_in(text: str) -> str:
    return re.findall(r"nearest possible target is (\S+\d)", text)[-1]


def failure_of(clone: Pod) -> str:
    clone.log_file.unlink(missing_ok=True)
    clone.start()
    wait("it ends", lambda: clone.process.poll() is not None or clone.is_promoted(), clone)
    assert not clone.is_promoted(), (recovery_report.read(clone.data), clone.sql("TABLE event"))
    clone.end()
    return re.findall("cannot create the clone: .*", clone.log())[-1]


@pytest.mark.parametrize("has_time", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_clone_fails_where_a_restored_volume_has_continued_the_archive(pods: Pods, has_time: bool) -> None:
    with lost_after("file tail lag file snapshot file") as past:
        time = {"CLONE_TARGET_TIME": datetime.now(UTC).isoformat()} if has_time else {}
        with past.source.database.running(**past.source.archiving):
            past.file()
        folder = Path(shutil.copytree(past.source.root, pods.folder / f"forked-{has_time}"))
    for file in (folder, *folder.rglob("*")):
        pods.sandbox.own(file)
    source = {"CLONE_METHOD": "CLONE_WITH_WALG", "CLONE_SCOPE": "x", "CLONE_WALG_FILE_PREFIX": str(folder)}
    clone = pods.make(f"forked{has_time:d}-0", MAJOR, **source, **time)

    failure = failure_of(clone)
    assert CAUSE in failure
    assert any(folder.glob("holds/base_*")), "the next attempt needs the same backup"
    inspected = VolumeLayout(clone.data).staging / "inspected"
    inspected.touch()
    assert failure_of(clone) == failure
    assert inspected.exists()

    clone.variables = {**clone.variables, "CLONE_TARGET_TIME": cure_in(failure)}
    clone.start()
    wait("the clone leads", clone.is_primary, clone)
    assert clone.sql("TABLE event").split() == ["1", "2", "3"]
    assert f"last commit at {cure_in(failure)}" in recovery_report.read(clone.data)["message"]


def with_broken_link(pods: Pods, scope: str):
    """Return a member with three rows, and its archive, whose WAL leads only to the first.

    The first replay that fails makes the member take a new backup, so each test needs its own.
    """
    [pod], place = archived(pods, scope, 1)
    pod.sql("CREATE TABLE kept AS SELECT 1 AS id")
    for number in (2, 3):
        archives(pod)
        pod.sql(f"INSERT INTO kept VALUES ({number})")
    second = pod.sql("SELECT last_archived_wal FROM pg_stat_archiver")
    archives(pod)
    break_link(open_archive(place), second)
    for file in Path(place["WALG_FILE_PREFIX"]).glob("wal_005/*"):
        pods.sandbox.own(file)
    return pod, open_archive(place)


@pytest.mark.long
def test_a_proof_fails(pods: Pods) -> None:
    pod, archive = with_broken_link(pods, "unproved")
    with pytest.raises(subprocess.CalledProcessError):
        pod.run(pod.sandbox.python, "-m", "pgherd_instance", "prove-backup")
    assert CAUSE in described(archive)[0]["proof"]["problem"]


@pytest.mark.long
def test_a_restore_in_place_fails(pods: Pods) -> None:
    pod, _ = with_broken_link(pods, "unlinked")
    with pytest.raises(subprocess.CalledProcessError) as failed:
        restore_to(pod, "latest")
    assert re.search(f"the replay ended .*{CAUSE}", failed.value.stderr)
    assert VolumeLayout(pod.data).has_unfinished_restore()
    assert rows(pod) == "3"

    restore_to(pod, cure_in(failed.value.stderr))
    wait("it has the earlier rows", lambda: pod.is_primary() and rows(pod) == "1", pod)
