"""Build step: selects the versioned libraries of an earlier image that the new one lacks.

    keep_libraries.py EARLIER INSTALLED RESULT

Each directory has the layout of ``/usr/lib/postgresql``. TimescaleDB loads the library of the version that a database
has, and a distribution packages only the newest. A replica needs that library until the primary has updated the
extension.
"""

from __future__ import annotations

import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

VERSIONED = re.compile(r"(timescaledb[a-z_-]*)-(\d+(?:\.\d+)+)\.so")
KEPT = 5
"""Number of earlier versions of each library, so that the image does not grow with every release."""


def missing(earlier: Path, installed: Path) -> Iterator[Path]:
    """Yield the relative paths of the newest libraries that only ``earlier`` has, for installed major versions."""
    versions: dict[tuple[Path, str], dict[tuple[int, ...], Path]] = {}
    for file in (found.relative_to(earlier) for found in earlier.glob("*/lib/*.so")):
        match = VERSIONED.fullmatch(file.name)
        if match and (installed / file.parent / "timescaledb.so").exists() and not (installed / file).exists():
            versions.setdefault((file.parent, match[1]), {})[tuple(map(int, match[2].split(".")))] = file
    for files in versions.values():
        yield from (files[version] for version in sorted(files)[-KEPT:])


def keep(earlier: Path, installed: Path, result: Path) -> None:
    result.mkdir()
    for file in missing(earlier, installed):
        (result / file.parent).mkdir(parents=True, exist_ok=True)
        shutil.copy(earlier / file, result / file)


if __name__ == "__main__":
    keep(*map(Path, sys.argv[1:]))
