"""`make images` on a machine that lacks the required tools."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from images.containers import ROOT


@pytest.mark.parametrize(
    ("user", "message"),
    [("0", "installing buildah mmdebstrap with apt-get"), ("1000", "To fix: apt-get install buildah mmdebstrap")],
    ids=["root", "unprivileged"],
)
def test_missing_packages_are_installed_or_named(tmp_path: Path, user: str, message: str) -> None:
    """The script installs them like `make kubernetes`. This apt-get cannot install anything."""
    for program in ("sh", "dirname"):
        (tmp_path / program).symlink_to(str(shutil.which(program)))
    for program, script in (("apt-get", "exit 1"), ("id", f"echo {user}")):
        (tmp_path / program).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / program).chmod(0o755)
    environment = {name: value for name, value in os.environ.items() if name != "IMAGE_BUILDER"}
    done = subprocess.run(
        [ROOT / "images/build.sh"],
        env={**environment, "PATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )
    assert done.returncode == 1
    assert message in done.stdout + done.stderr
