"""Control groups of the nodes: ``/pgherd-XXXXXXXX-node-1`` …, in one tree (version 2) or in each (version 1).

The kubelet requires its root group in every tree, with CPUs and controllers. It creates the groups below.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

from layout import CGROUPS, NODES, Unable

ROOT = Path("/sys/fs/cgroup")
NEEDED = ("cpu", "memory", "pids")
DESIRED = (*NEEDED, "cpuset", "io", "hugetlb")
PATIENCE = 30.0
"""Seconds for which a group may stay busy after its last process."""


def unified() -> bool:
    """True if control groups are version 2."""
    return (ROOT / "cgroup.controllers").exists()


def trees() -> list[Path]:
    """Mounted hierarchies."""
    return [ROOT] if unified() else [tree for tree in sorted(ROOT.iterdir()) if tree.is_dir() and not tree.is_symlink()]


def obstacle() -> str:
    """Return why control groups cannot be used on this machine, or "" if they can."""
    if unified():
        there = (ROOT / "cgroup.controllers").read_text().split()
    else:
        there = [name for name in NEEDED if (ROOT / name / "cgroup.procs").exists()]
    if missing := [name for name in NEEDED if name not in there]:
        return f"This machine has no control groups for {', '.join(missing)} (looked in {ROOT})."
    if not os.access(ROOT if unified() else ROOT / "memory", os.W_OK):
        return f"Control groups are read-only here ({ROOT}): this is a container without that right."
    if unified() and inner(ROOT):
        moved = f"mkdir {ROOT}/init; for p in $(cat {ROOT}/cgroup.procs); do echo $p > {ROOT}/init/cgroup.procs; done"
        return f"{ROOT} holds processes, so it cannot delegate controllers: this is a container. To fix: {moved}"
    return ""


def inner(group: Path) -> bool:
    """True if the group holds processes and is not the host's root group, which has no type.

    Version 2 allows either processes or controllers for child groups (cgroups(7), "no internal processes").
    """
    return (group / "cgroup.type").exists() and bool((group / "cgroup.procs").read_text())


def make() -> None:
    """Create the groups unless they exist."""
    for tree in trees():
        for node in NODES:
            (tree / node.cgroup).mkdir(exist_ok=True)
            prepare(tree, tree / node.cgroup)


def prepare(parent: Path, group: Path) -> None:
    """Pass the parent's CPUs (version 1) or controllers (version 2) on, because a new group has none."""
    if unified():
        there = (parent / "cgroup.controllers").read_text().split()
        (parent / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in DESIRED if name in there))
        return
    for name in ("cpuset.cpus", "cpuset.mems"):
        if (group / name).exists() and not (group / name).read_text().strip():
            (group / name).write_text((parent / name).read_text())


def remove() -> None:
    """Remove all groups, leaves first. They are empty once the machines have stopped."""
    for tree in trees():
        for group in sorted(tree.glob(f"{CGROUPS}*/**/"), reverse=True):
            remove_one(group)


def remove_one(group: Path) -> None:
    end = time.monotonic() + PATIENCE
    while group.exists():
        try:
            group.rmdir()
        except OSError as error:
            if time.monotonic() > end:
                raise Unable(f"{group} cannot be removed: {error}") from error
            time.sleep(0.05)
