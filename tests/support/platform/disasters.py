"""Losses of servers and volumes on localkube. No server gets the chance to shut down, or to upload anything."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

from pgarchive.ownership import heartbeat
from tests.support.host.system_processes import kill_at_once, signal_all
from tests.support.platform.clusters import Cluster
from tests.support.platform.diverged_copies import give_up_copies
from tests.support.platform.platforms import Platform, broken_invariants, eventually

CLAIMS = "persistentvolumeclaims"
MOST_LOST_WITH_COPY = 15.0
"""Seconds of commits that may be lost together with the first store."""
COPY_IN_FOLDER = {"destination": "s3://on-this-machine/offsite"}


def archive_of(place: Platform, cluster: Cluster) -> Path:
    """Return the folder with a directory for each major version."""
    return place.home / "archives/spilo" / cluster.name / cluster.resource["metadata"]["uid"] / "wal"


def copy_of(place: Platform, cluster: Cluster) -> Path:
    """Like :func:`archive_of`, for a cluster with ``COPY_IN_FOLDER``."""
    return place.home / "archives/offsite" / archive_of(place, cluster).relative_to(place.home / "archives")


@contextlib.contextmanager
def power_cut(place: Platform, cluster: Cluster) -> Iterator[None]:
    """Kill all members at once, and keep them down during the block."""
    with contextlib.ExitStack() as held:
        for pod in cluster.pods():
            held.enter_context(place.staying_dead(pod))
        kill_at_once([pid for pod in cluster.pods() for pid in place.pids(pod)])
        yield


@contextlib.contextmanager
def losing_volume(place: Platform, member: str) -> Iterator[None]:
    """Suspend a member during the block, which can read the other volumes. Then the member returns empty."""
    pids = list(place.pids(member))
    # A killed container would start again on its volume.
    signal_all(pids, signal.SIGSTOP)
    try:
        yield
        for claim in (f"{place.core}/{CLAIMS}/{template}-{member}" for template in ("pgdata", "pgwal")):
            if place.api.find(claim):
                place.api.call("DELETE", claim)
        if place.api.find(pod := f"{place.core}/pods/{member}"):
            place.api.call("DELETE", f"{pod}?gracePeriodSeconds=1")
    finally:
        signal_all(pids, signal.SIGKILL)


def delete_volumes(cluster: Cluster) -> None:
    """Delete the claims, and the pods that hold them."""

    def claims() -> set[str]:
        return {claim["metadata"]["uid"] for claim in cluster.children(CLAIMS).values()}

    lost, pods = claims(), cluster.pods()
    for name in cluster.children(CLAIMS):
        cluster.api.call("DELETE", f"{cluster.core}/{CLAIMS}/{name}")
    for name in pods:
        cluster.api.call("DELETE", f"{cluster.core}/pods/{name}?gracePeriodSeconds=0")
    eventually(lambda: lost.isdisjoint(claims()), "the volumes are gone")


def excuse_lost_volumes() -> None:
    """Require that only those invariants are broken which assume that some volume survives."""
    excused = ("which leads, was deleted", "had every commit")
    broken = [text for text in broken_invariants() if not text.endswith(excused)]
    assert not broken, "; ".join(broken)


def promote_without_archive(place: Platform, cluster: Cluster, archive: Path) -> str:
    """Archive a commit that no replica has, and fail over while the store refuses. Return a query that finds it.

    The previous primary's copy is given up, so only the archive has the commit.
    """
    primary, mode = cluster.primary(), archive.stat().st_mode
    signal_all([pid for pid, title in place.pids(primary).items() if "walsender" in title], signal.SIGSTOP)
    missed = cluster.ask("SELECT lo_create(0)")
    segment = cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
    eventually(lambda: any(archive.rglob(f"{segment}.lz4")), "the archive has the commit")
    archive.chmod(0)
    with place.staying_dead(primary):
        place.kill_pod(primary)
        eventually(lambda: any(map(cluster.writable, cluster.pods())), "a replica is promoted")
        archive.chmod(mode)
    cluster.wait_settled()
    eventually(lambda: give_up_copies(place, cluster), "the previous primary has set the commit aside")
    return f"SELECT count(*) FROM pg_largeobject_metadata WHERE oid = {missed}"


def silence(archive: Path) -> None:
    """Spare the test the wait for the old site."""
    for file in archive.glob(f"{heartbeat.DIRECTORY}/*"):
        then = min(file.stat().st_mtime, time.time()) - heartbeat.SILENT_AFTER
        os.utime(file, (then, then))
