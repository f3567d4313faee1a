"""The files of a container's memory cgroup."""

from __future__ import annotations

from pathlib import Path

from pgarchive.system.memory import MEBIBYTE, Memory


def container(folder: Path, used: int, limit: int = 256) -> Memory:
    """Write the files of a cgroup. Sizes are in MiB. The page cache takes the rest."""
    (folder / "memory.max").write_text(f"{limit * MEBIBYTE}\n")
    (folder / "new").write_text(f"anon {(used - 50) * MEBIBYTE}\nfile {limit * MEBIBYTE}\nshmem {50 * MEBIBYTE}\n")
    (folder / "new").rename(folder / "memory.stat")
    return Memory(folder)
