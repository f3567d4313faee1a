"""Shared helpers for installing programs.

A directory is filled under a temporary name and renamed while holding a lock, so concurrent installs are safe.
"""

from __future__ import annotations

import fcntl
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

Progress = Callable[[str, float], None]
"""Called with what is being done and the fraction done, 0 to 1."""


class PackageError(Exception):
    """A program cannot be downloaded or run here. The message includes the fix."""


def silent(_what: str, _done: float) -> None:
    """Discard progress reports."""


def install_once(place: Path, fill: Callable[[Path], object]) -> Path:
    """Create ``place`` atomically if it is missing. ``fill`` populates an empty directory. Blocks."""
    if not place.is_dir():
        with exclusive_scratch(place) as tree:
            if not place.is_dir():
                fill(tree)
                make_readable(tree)
                tree.rename(place)
    return place


@contextmanager
def exclusive_scratch(place: Path) -> Iterator[Path]:
    """Wait for other installers of ``place``, and provide an empty directory on its file system."""
    place.parent.mkdir(parents=True, exist_ok=True)
    scratch = place.parent / f".{place.name}.unfinished"
    with (place.parent / f".{place.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # An installer that was killed leaves its files, and possibly a child that still writes there.
        shutil.rmtree(scratch, ignore_errors=True)
        scratch.mkdir(exist_ok=True)
        tree = Path(tempfile.mkdtemp(dir=scratch)) / "tree"
        tree.mkdir(mode=0o755)
        try:
            yield tree
        finally:
            shutil.rmtree(scratch, ignore_errors=True)


def make_readable(tree: Path) -> None:
    """Let the pods, which run as another user, read all files and change none."""
    run("chmod", "-R", "a+rX,go-w", str(tree))


def run(*command: str) -> str:
    """Run a command and return its output.

    :raises PackageError: it failed; the message has the last line of stderr.
    """
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        lines = done.stderr.strip().splitlines() or ["no message"]
        raise PackageError(f"{' '.join(command[:4])} … failed: {lines[-1]}")
    return done.stdout
