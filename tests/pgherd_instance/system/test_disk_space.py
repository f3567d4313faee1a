"""The database becomes read-only before its volume is full, and accepts writes again when space is freed."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from localkube.node import limited_volumes
from pgarchive.archiver import disk
from pgherd_instance.system import wal_volume
from pgherd_instance.system.disk_space import MEBIBYTE, Growth, Volume, tag
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.pgherd_instance.small_disks import fill

NOON = datetime(2026, 3, 2, 12, tzinfo=UTC)
GIGABYTES = 1000 * MEBIBYTE


@pytest.mark.parametrize(
    ("size", "free", "refuses", "still_refuses", "terminates_writers"),
    [
        (10, 0.51, False, True, False),
        (10, 0.49, True, True, False),
        (10, 0.24, True, True, True),
        (10, 1.01, False, False, False),
        # The reserve of a large volume is a gigabyte.
        (1000, 1.1, False, True, False),
        (1000, 2.1, False, False, False),
    ],
)
def test_when_writes_stop(
    size: float, free: float, refuses: bool, still_refuses: bool, terminates_writers: bool
) -> None:
    volume = Volume(int(size * GIGABYTES), int(free * GIGABYTES))
    assert volume.refuses_writes(already=False) == refuses
    assert volume.refuses_writes(already=True) == still_refuses
    assert volume.terminates_writers == terminates_writers
    assert volume.has_space_for(0) != still_refuses
    assert not volume.has_space_for(volume.free), "data beside the present ones never take what these need to go on"


def test_the_time_until_the_volume_is_full_is_forecast_and_rounded() -> None:
    growth = Growth()
    for minute in range(61):
        growth.note(
            Volume(100 * GIGABYTES, (50 * 60 - 10 * minute) * GIGABYTES // 60), NOON + timedelta(minutes=minute)
        )
        if minute < 5:
            assert growth.full_at(NOON + timedelta(minutes=minute)) is None, "too little is known"
    assert growth.full_at(NOON + timedelta(hours=1)) == datetime(2026, 3, 2, 17, 0, tzinfo=UTC)
    hasty = Growth()
    for minute in range(10):
        hasty.note(Volume(1000 * GIGABYTES, (4 * 60 - minute) * GIGABYTES), NOON + timedelta(minutes=minute))
    assert hasty.full_at(NOON + timedelta(minutes=9)) is None, "nine minutes say nothing about four hours"
    shrinking = Growth()
    for minute in range(10):
        shrinking.note(Volume(GIGABYTES, 1000 + minute), NOON + timedelta(minutes=minute))
    assert shrinking.full_at(NOON + timedelta(minutes=9)) is None


def test_the_reported_disk_usage() -> None:
    volume = Volume(10 * GIGABYTES, GIGABYTES // 10)
    assert tag(volume, NOON, read_only=True) == {
        "size": 10000,
        "used": 99,
        "full": "2026-03-02T12:00:00Z",
        "readOnly": True,
    }
    assert tag(volume, None, read_only=False) == {"size": 10000, "used": 99}


@pytest.fixture
def limited(pods: Pods, request: pytest.FixtureRequest) -> Iterator[Pod]:
    """Return a pod that has not started, with a volume of this size in MiB."""
    if os.geteuid():
        pytest.skip("a volume of its own size has to be mounted: run as root")
    pod = pods.make(f"room{request.param}-0", 18, KUBERNETES_USE_CONFIGMAPS="true")
    volume = pod.root / "home/postgres/pgdata"
    limited_volumes.provide(volume, request.param * MEBIBYTE)
    try:
        yield pod
    finally:
        pod.end()
        limited_volumes.remove(volume)


def write(pod: Pod, *begin: str) -> str:
    """Return PostgreSQL's error for a write, or '' if it succeeds."""
    try:
        pod.sql("\\set ON_ERROR_STOP on", *begin, "CREATE TABLE IF NOT EXISTS written ()")
    except subprocess.CalledProcessError as refused:
        return str(refused.stderr)
    return ""


def said(pod: Pod) -> dict[str, Any]:
    """Return the volume status that the member publishes."""
    members = pod.patroni("cluster").get("members") or [{}]
    return dict(members[0].get("tags", {}).get("volume", {}))


@pytest.mark.long
@pytest.mark.cluster
@pytest.mark.parametrize("limited", [2000], indirect=True)
def test_a_cluster_is_created_on_a_nearly_full_volume(limited: Pod) -> None:
    fill(limited, 99 * MEBIBYTE)  # The reserve is 100 MiB, and a new cluster needs fewer.
    limited.start()
    wait("the member says that it reads only", lambda: said(limited).get("readOnly"), limited)
    assert "read-only transaction" in write(limited)
    assert limited.is_primary()


@pytest.mark.cluster
@pytest.mark.parametrize("limited", [600], indirect=True)
def test_a_full_volume_makes_the_database_read_only(limited: Pod) -> None:
    pod = limited
    pod.start()
    wait("a primary", pod.is_primary, pod)
    wait("the member says how full it is", lambda: said(pod), pod)
    assert write(pod) == ""
    file = fill(pod, 25 * MEBIBYTE)
    wait("writes are refused", lambda: "read-only transaction" in write(pod), pod)
    assert write(pod, "BEGIN READ WRITE") == "", "whoever makes room may write"
    wait("others hear of it", lambda: said(pod).get("readOnly"), pod)

    endless = ("BEGIN READ WRITE", "SELECT pg_current_xact_id()", "SELECT pg_sleep(3600)")
    writer = pod.begin("psql", "-X", *(word for text in endless for word in ("-c", text)))
    writers = "SELECT count(*) FROM pg_stat_activity WHERE backend_xid IS NOT NULL"
    wait("a client writes", lambda: pod.sql(writers) == "1", pod)
    fill(pod, 10 * MEBIBYTE)
    wait("who writes on and on is ended", lambda: writer.poll() is not None, pod)

    file.unlink()
    wait("writes go on", lambda: write(pod) == "", pod)
    assert pod.is_primary()


@pytest.mark.parametrize("gibibytes", [0.5, 1, 10, 20, 60, 4000])
@pytest.mark.parametrize("least_reserve", [0, wal_volume.RESERVE])
def test_a_sacrificed_archive_keeps_the_database_writable(gibibytes, least_reserve):
    size = int(gibibytes * 2**30)
    discards_at = disk.Volume.of(Path(), {disk.VARIABLE: disk.SACRIFICE}).least_free(size)
    after_another_file = int(discards_at) - 16 * 2**20
    assert not Volume(size, after_another_file, least_reserve).refuses_writes(already=True)
