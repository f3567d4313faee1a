"""The sampler's switches and directories, and the files that it exchanges with Patroni.

Patroni and the supervisor import this module, so it imports little.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from pathlib import Path
from typing import Any, NamedTuple

from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout

TAG = "slow"
TAG_FILE, CLUSTER_FILE = "tag.json", "cluster.json"
STALE = 120.0
"""Seconds after which the tag of a dead sampler is withdrawn."""
REPLICATION_FILE = "replication.json"
REPLICATION_STALE = 60.0
"""The same for the report on the replication."""


class Cluster(NamedTuple):
    """Patroni's view. ``leader`` has the libpq keywords ``host`` and ``port``, and is None on the leader itself."""

    members: int = 1
    leader: dict[str, str] | None = None
    leads: bool = False
    synchronous: int = 0
    """The number of replicas for which a commit should wait."""
    follows_archive: bool = False
    """True for a standby leader that has an archive as a source."""
    is_delayed: bool = False
    """True for a standby leader that should replay late."""


def is_enabled(feature: str) -> bool:
    """True unless the variable ``PGHERD_<feature>`` turns the feature off."""
    return os.environ.get(f"PGHERD_{feature}", "").lower() not in ("false", "off", "no", "0")


def lasting_directory(data: Path) -> Path:
    """Return the directory on the volume. Base backups, pg_rewind and upgrades touch only the data directory."""
    return VolumeLayout(data).samples


def recent_directory(patroni_yml: Path) -> Path:
    """Return the directory in ``/run``, which is writable even if the volume is full."""
    return patroni_yml.with_name("insight")


def read_tag(directory: Path, *, since: float) -> dict[str, Any]:
    """Return Patroni's tag ``slow``, which is empty without a working sampler.

    ``sessions`` is 0, or the number held up in an incident, which also has a ``cause``, a ``title`` and the time
    ``since``. A pod that started at ``since`` is not slow yet. So the tag does not change when the sampler starts.
    """
    with contextlib.suppress(OSError, ValueError):
        if (directory / TAG_FILE).stat().st_mtime > max(since, time.time() - STALE):
            return dict(json.loads((directory / TAG_FILE).read_bytes()))
    return {"sessions": 0} if time.time() - since < STALE else {}


def read_replication(directory: Path, *, since: float) -> dict[str, Any]:
    """Return the tag of :mod:`pgjobs.replication` for a server that runs ``since`` then; empty without a sampler."""
    with contextlib.suppress(OSError, ValueError):
        if (directory / REPLICATION_FILE).stat().st_mtime > max(since, time.time() - REPLICATION_STALE):
            return dict(json.loads((directory / REPLICATION_FILE).read_bytes()))
    return {"mode": "checking"} if time.time() - since < REPLICATION_STALE else {}


def write_cluster(directory: Path, cluster: Cluster) -> None:
    """Tell the sampler about the cluster, if that has changed. Never raises."""
    with contextlib.suppress(OSError):
        if cluster != read_cluster(directory):
            whole_files.write(directory / CLUSTER_FILE, json.dumps(cluster).encode())


def read_cluster(directory: Path) -> Cluster:
    """Return what Patroni has written last."""
    with contextlib.suppress(OSError, ValueError, TypeError):
        return Cluster(*json.loads((directory / CLUSTER_FILE).read_bytes()))
    return Cluster()
