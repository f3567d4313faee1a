"""Flushing files to disk."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Lock


def sync(path: str | Path) -> None:
    """Call fsync on a file or directory."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def sync_tree(directory: Path, threads: int) -> None:
    """Call fsync on a directory tree, following symlinks. The tree must not change in the meantime."""
    paths, lock = _tree(directory), Lock()

    def sync_some() -> None:
        while True:
            with lock:
                path = next(paths, None)
            if path is None:
                return
            sync(path)

    with ThreadPoolExecutor(threads, "sync") as executor:
        for result in [executor.submit(sync_some) for _ in range(threads)]:
            result.result()


def _tree(directory: Path) -> Iterator[str]:
    for place, _, files in os.walk(directory, followlinks=True):
        yield from (os.path.join(place, file) for file in files)
        yield place
