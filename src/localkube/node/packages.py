"""PostgreSQL for pods: from conda-forge where its builds are whole or no wheel exists, else from pinned wheels.

A preview of the next major version comes from Debian, and is downloaded only if a pod asks for it.

``programs.json`` says what is taken from conda-forge for which kind of machine, and
``docs/develop/decisions/020-programs.md`` why some majors are not.
"""

from __future__ import annotations

import contextlib
import shutil
import sys
import threading
from collections.abc import Iterable
from pathlib import Path

from localkube.node import conda, previews, wheels
from localkube.node.installation import PackageError, Progress, silent

LOCK = Path(__file__).with_name("programs.json")
MAJORS = tuple(sorted({*wheels.PINS, *conda.locked_majors(LOCK)}))
"""The final versions that have a build for this machine's architecture."""
PREVIEWS = tuple(major for major in previews.MAJORS if major not in MAJORS)


def newer_than(major: int) -> tuple[int, ...]:
    """The majors that data of this one can be upgraded to."""
    return tuple(newer for newer in MAJORS if newer > major)


def from_wheels() -> tuple[int, ...]:
    """The majors that need libraries of this machine's own (``wheels.DEBIAN_PACKAGES``)."""
    return tuple(major for major in MAJORS if not _of_conda(major))


def place_of(major: int, cache: Path) -> Path:
    """Return the installation folder of a major version, which may not exist yet."""
    if major in PREVIEWS:
        return previews.place_of(major, cache)
    program = _of_conda(major)
    return cache / "postgresql" / f"{program.edition}-relocatable" if program else wheels.place_of(major, cache)


def fetch_later(majors: Iterable[int], cache: Path) -> None:
    """Download missing versions in the background. Failures are retried on the next call."""

    def fetch() -> None:
        with contextlib.suppress(PackageError, OSError):
            for major in majors:
                ensure_postgresql(major, cache)

    if not all(place_of(major, cache).is_dir() for major in majors):
        threading.Thread(target=fetch, daemon=True).start()


def ensure_postgresql(major: int, cache: Path, progress: Progress = silent) -> Path:
    """The directory with ``bin``, ``lib`` and ``share`` of this major, downloaded if needed. Blocks."""
    if major not in MAJORS + PREVIEWS:
        raise PackageError(f"PostgreSQL {major}: this machine can run {', '.join(map(str, MAJORS + PREVIEWS))}")
    place = place_of(major, cache)
    if not place.is_dir():
        if major in PREVIEWS:
            previews.install(major, cache, patchelf(cache), progress)
        elif program := _of_conda(major):
            conda.install(program, place, progress)
        else:
            wheels.install(major, cache, patchelf(cache), progress)
    progress(f"PostgreSQL {major}", 1.0)
    return place


def patchelf(cache: Path) -> str:
    """Return the path of patchelf, downloading it if needed."""
    if program := conda.locked(LOCK, "patchelf"):
        return str(conda.install(program, cache / f"patchelf-{program.edition}") / "bin/patchelf")
    beside = Path(sys.executable).parent / "patchelf"
    there = str(beside) if beside.exists() else shutil.which("patchelf")
    if not there:
        raise PackageError("patchelf is missing: pip install patchelf")
    return there


def _of_conda(major: int) -> conda.Program | None:
    return conda.locked(LOCK, f"postgresql {major}")
