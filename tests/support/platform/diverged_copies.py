"""The copies of commits that members have set aside before a rewind."""

from __future__ import annotations

import subprocess

from pgjobs.diverged import TAG
from pgjobs.keys import KEPT_COPIES
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually


def diverged_copies(cluster: Cluster) -> set[str]:
    """Return the names that the members report."""
    members = next(filter(None, map(cluster.patroni, cluster.pods())), {}).get("members", [])
    return {report["name"] for member in members for report in member.get("tags", {}).get(TAG, [])}


def give_up_copies(place: Platform, cluster: Cluster) -> set[str]:
    """Delete the reported copies as a user would, and return their names."""

    def is_recorded(name: str) -> bool:
        claims = cluster.children("persistentvolumeclaims").values()
        return any(name in claim["metadata"].get("annotations", {}).get(KEPT_COPIES, "") for claim in claims)

    names = diverged_copies(cluster)
    for name in names:
        eventually(lambda name=name: is_recorded(name), f"the operator has seen the copy {name}")
        words = ("restore", cluster.name, "--confirm", "--diverged", name, "--yes")
        done = subprocess.run([*place.program, *words], capture_output=True, text=True, check=False, timeout=600)
        assert done.returncode == 0, done.stdout + done.stderr
    return names
