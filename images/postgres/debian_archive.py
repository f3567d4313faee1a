"""Build helper: downloads packages of other Debian releases from the base image's mirror."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

BASE = "trixie"
RELEASE_LIST = Path("/etc/apt/sources.list.d/other-releases.list")
KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
TESTING = "forky"
EXPERIMENTAL = "experimental"


def add_releases(releases: Iterable[str], *, sources: bool = True) -> None:
    """Add these releases' packages, and their and the base's sources.

    After this, a package name selects the newest release, except for experimental.
    The package lists of a testing release expire after a week, and a mirror may be older than that.
    """
    command = ("apt-get", "indextargets", "--format", "$(REPO_URI)", "Identifier: Packages", f"Codename: {BASE}")
    archive = read(*command).split()[0]
    lines = []
    for release in sorted(releases):
        options = f"[signed-by={KEYS}{' check-valid-until=no' if release in (TESTING, EXPERIMENTAL) else ''}]"
        kinds = (*(() if release == BASE else ("deb",)), *(("deb-src",) if sources else ()))
        lines += [f"{kind} {options} {archive} {release} main\n" for kind in kinds]
    RELEASE_LIST.write_text("".join(lines))
    run("apt-get", "update", "-q")


def fetch(folder: Path, *command: str) -> None:
    """Download into the directory. Failures are ignored, because a mirror may lack a file."""
    subprocess.run(("apt-get", *command), cwd=folder, check=False, capture_output=True)


def say(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def run(*command: str) -> None:
    environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, env=environment)


def read(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
