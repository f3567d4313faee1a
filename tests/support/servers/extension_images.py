"""The files of an extension image, made without a compiler.

The extension ``extra`` is PostgreSQL's ``seg`` under another name: real machine code and scripts for each major
version, which no installation has.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from tests.support.servers.postgresql_server import binaries

NAME = "extra"
QUERY = "SELECT ('1 .. 3'::seg && '2 .. 4'::seg)"


def write_image(root: Path, *majors: int, built_for: int = 0) -> Path:
    """Fill ``root`` with the files for ``majors``. ``built_for`` takes the library from another version."""
    for major in majors:
        libraries, shared = _directories(built_for or major)[0], _directories(major)[1]
        lib, extension = root / f"usr/lib/postgresql/{major}/lib", root / f"usr/share/postgresql/{major}/extension"
        lib.mkdir(parents=True)
        extension.mkdir(parents=True)
        shutil.copyfile(libraries / "seg.so", lib / f"{NAME}.so")
        for file in (*shared.glob("extension/seg--*.sql"), shared / "extension/seg.control"):
            text = (
                file.read_text().replace("$libdir/seg", f"$libdir/{NAME}").replace("EXTENSION seg", f"EXTENSION {NAME}")
            )
            (extension / file.name.replace("seg", NAME)).write_text(text)
    return root


def _directories(major: int) -> list[Path]:
    command = [binaries(major) / "bin/pg_config", "--pkglibdir", "--sharedir"]
    return [Path(line) for line in subprocess.check_output(command, text=True).splitlines()]
