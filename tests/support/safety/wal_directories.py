"""Judges WAL volumes by their files: each WAL directory has exactly one link, and the data in use has one."""

from __future__ import annotations

from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually


def wait_for_own_wal(machine: LocalkubePlatform, cluster: Cluster) -> None:
    """Deleted data leaves its WAL for a few seconds."""
    try:
        eventually(lambda: not _defects(machine, cluster), "no WAL directory is shared or abandoned", 60)
    except AssertionError as failure:
        raise AssertionError(f"{failure}: {'; '.join(_defects(machine, cluster))}") from None


def _defects(machine: LocalkubePlatform, cluster: Cluster) -> list[str]:
    defects = []
    for pod in cluster.pods():
        root = machine.volume(pod) / "pgroot"
        links = {str(link.relative_to(root)): link.resolve() for link in root.glob("*/pg_wal*") if link.is_symlink()}
        directories = sorted(one.resolve() for one in machine.volume(pod, "pgwal").glob("pgroot/*") if one.is_dir())
        if "data/pg_wal" not in links or sorted(links.values()) != directories:
            defects.append(f"{pod} has the links {links}, and the directories {directories}")
    return defects
