"""A single etcd on this machine, for clusters whose Patroni elects its leader there."""

from __future__ import annotations

import platform
import shutil
from pathlib import Path

from localkube.node import conda
from localkube.node.installation import PackageError, Progress, silent
from localkube.node.packages import LOCK

CLIENT_PORT = 2379
PEER_PORT = 2380


def ensure_etcd(cache: Path, progress: Progress = silent) -> Path:
    """Return the path of etcd: the pinned build, downloaded if needed, or the machine's own where none is pinned.

    :raises PackageError: there is neither, or the download failed.
    """
    if program := conda.locked(LOCK, "etcd"):
        return conda.install(program, cache / f"etcd-{program.edition}", progress) / "bin/etcd"
    if own := shutil.which("etcd"):
        return Path(own)
    raise PackageError(f"conda-forge has no etcd for {platform.machine()}. To fix: apt-get install etcd-server")


def command(program: Path, data: Path, client_url: str, peer_url: str, advertised_url: str = "") -> list[str]:
    """Return the command of a cluster with one member. It keeps one hour of history, as Patroni needs none."""
    return [
        str(program),
        f"--data-dir={data}",
        f"--listen-client-urls={client_url}",
        f"--advertise-client-urls={advertised_url or client_url}",
        f"--listen-peer-urls={peer_url}",
        f"--initial-advertise-peer-urls={peer_url}",
        f"--initial-cluster=default={peer_url}",
        "--auto-compaction-retention=1",
    ]
