"""The sources of the earlier versions."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from tests.support.host.fetched import fetched
from tests.support.suite.tiers import refuse_in_quick_tier

RELEASES = ("30bddb0", "01e084f5", "601dad17", "2654055f", "d6fb0826", "4b5f90a5")
VERSION_0_2, VERSION_0_3, VERSION_0_4 = RELEASES[3:6]
ROOT = Path(__file__).parents[3]


def unpack(commit: str, directory: Path) -> Path:
    """Unpack the source of a commit from Git with its Patroni, and return the directory for ``PYTHONPATH``."""
    refuse_in_quick_tier("the Git history")
    archive = subprocess.run(
        ["git", "archive", commit, "src", "examples", "uv.lock"], cwd=ROOT, capture_output=True, check=True
    ).stdout
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    shutil.copytree(_patroni(directory / "uv.lock"), directory / "src", dirs_exist_ok=True)
    subprocess.run([sys.executable, "-m", "compileall", "-qq", directory], check=True)
    return directory / "src"


def installed(commit: str) -> Path:
    """Return a directory for ``PYTHONPATH`` with the programs of a commit, which all tests share and none changes.

    It has no localkube, so that all versions meet the same Kubernetes.
    """
    refuse_in_quick_tier("the Git history")

    def install(folder: Path) -> None:
        shutil.rmtree(unpack(commit, folder) / "localkube")
        folder.chmod(0o755)

    return fetched(f"pgherd-{commit}", install) / "src"


def _patroni(lock: Path) -> Path:
    """Return a folder with the locked version of Patroni. The patches of a release fit no other."""
    (version,) = (one["version"] for one in tomllib.loads(lock.read_text())["package"] if one["name"] == "patroni")
    requirement = f"patroni=={version}"

    def install(folder: Path) -> None:
        uv = Path(sys.executable).with_name("uv")
        subprocess.run([uv, "pip", "install", "--quiet", "--no-deps", "--target", folder, requirement], check=True)
        folder.chmod(0o755)

    return fetched(requirement, install)
