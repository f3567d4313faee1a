"""Pods of clusters whose manifests name one archive: only its owner writes there."""

from __future__ import annotations

import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive.archive import backups, open_archive
from tests.pgherd_instance import api_server
from tests.pgherd_instance.pods import Pod, Pods, running, wait

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("instance-archive-owner")]

MAJOR = 17


@pytest.fixture(scope="module")
def pods(api: api_server.ApiServer) -> Iterator[Pods]:
    with running(api) as pods:
        yield pods


def fixed_prefix(pods: Pods, name: str) -> dict[str, str]:
    folder = pods.folder / name
    folder.mkdir()
    pods.sandbox.own(folder)
    return {"WALG_FILE_PREFIX": str(folder)}


def status(pod: Pod) -> dict[str, str]:
    return dict(pod.patroni().get("tags", {}).get("archive", {}))


def files(prefix: dict[str, str]) -> set[str]:
    return {file.name for file in Path(prefix["WALG_FILE_PREFIX"]).rglob("*")}


def switch(pod: Pod) -> str:
    """Complete a WAL segment, and return its name."""
    pod.sql("SELECT txid_current()")
    return pod.sql("SELECT pg_walfile_name(pg_switch_wal())")


def archives(pod: Pod, prefix: dict[str, str]) -> None:
    name = switch(pod)
    wait(f"{name} is archived", lambda: any(file.startswith(name) for file in files(prefix)), pod)


def start_source(pods: Pods, name: str, prefix: dict[str, str]) -> Pod:
    pod = pods.make(name, MAJOR, **prefix)
    pod.start()
    wait("the first backup is restorable", lambda: "since" in status(pod), pod)
    archives(pod, prefix)
    return pod


def as_before_records(pod: Pod, prefix: dict[str, str]) -> None:
    """Stop the pod, and leave its data and archive as an image without owner records would."""
    pod.signal(signal.SIGTERM)
    pod.ended()
    (pod.data / "pgarchive.origin").unlink(missing_ok=True)
    shutil.rmtree(Path(prefix["WALG_FILE_PREFIX"]) / "owner", ignore_errors=True)


def test_a_copy_leaves_an_archive_without_a_record_to_its_source(pods: Pods) -> None:
    prefix = fixed_prefix(pods, "fixed")
    source = start_source(pods, "origin-0", prefix)
    as_before_records(source, prefix)
    before = files(prefix)
    clone = {"CLONE_METHOD": "CLONE_WITH_WALE", "CLONE_SCOPE": "origin"}
    copy = pods.make("copy-0", MAJOR, **prefix, **clone, CLONE_WALG_FILE_PREFIX=prefix["WALG_FILE_PREFIX"])
    copy.start()
    wait("the copy runs", copy.is_primary, copy)
    switch(copy)
    tried = "SELECT archived_count + failed_count > 0 FROM pg_stat_archiver"
    wait("the copy has tried to archive", lambda: copy.sql(tried) == "t", copy)
    assert files(prefix) == before | {"holds"}, "only the empty folder of its hold is new"
    assert "of another cluster" in wait("the copy reports it", lambda: status(copy).get("conflict"), copy)

    source.start()
    wait("the source runs", source.is_primary, source)
    archives(source, prefix)
    assert not status(source).keys() & {"conflict", "warning", "problem"}
    assert "belongs to default/origin" in copy.run("pgarchive", "owner")
    with pytest.raises(subprocess.CalledProcessError) as proof:
        copy.run(pods.sandbox.python, "-m", "pgherd_instance", "prove-backup")
    assert "belongs to the cluster default/origin" in f"{proof.value.stdout}{proof.value.stderr}"


@pytest.mark.long
def test_an_archive_is_handed_over(pods: Pods) -> None:
    prefix = fixed_prefix(pods, "handed")
    lost = start_source(pods, "lost-0", prefix)
    heir = pods.make("heir-0", MAJOR, **prefix)
    heir.start()
    assert "default/lost" in wait("the heir reports the conflict", lambda: status(heir).get("conflict"), heir)
    wait("the heir runs", heir.is_primary, heir)
    assert "belongs to default/heir" in heir.run("pgarchive", "owner", "--take-over")
    archives(heir, prefix)
    wait("the heir has a backup", lambda: len(backups(open_archive(prefix))) == 2, heir)
    wait("the heir reports no problem", lambda: not status(heir).keys() & {"conflict", "unsaved", "problem"}, heir)
    assert "default/heir" in wait("the former owner stops", lambda: status(lost).get("conflict"), lost)


@pytest.mark.long
def test_a_standby_cluster_leaves_an_archive_without_a_record_to_its_source(pods: Pods) -> None:
    prefix = fixed_prefix(pods, "followed")
    as_before_records(start_source(pods, "ahead-0", prefix), prefix)
    before = files(prefix)
    standby = pods.make("behind-0", MAJOR, **prefix, STANDBY_WALG_FILE_PREFIX=prefix["WALG_FILE_PREFIX"])
    standby.start()
    wait("the standby reports the conflict", lambda: status(standby).get("conflict"), standby)
    holds = {"holds", *(file.name for file in Path(prefix["WALG_FILE_PREFIX"]).glob("holds/*"))}
    assert files(prefix) - holds == before
