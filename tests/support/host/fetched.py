"""Downloads the programs that tests need, atomically and once per machine and user."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.host.tools import require, unavailable


def fetched(name: str, install: Callable[[Path], None]) -> Path:
    """A folder that ``install`` fills once."""
    place = Path(tempfile.gettempdir()) / f"pgherd-tests-{os.getuid()}" / name
    if not place.is_dir():
        place.parent.mkdir(mode=0o755, exist_ok=True)
        building = Path(tempfile.mkdtemp(dir=place.parent))
        try:
            install(building)
            with contextlib.suppress(OSError):
                building.rename(place)
        finally:
            shutil.rmtree(building, ignore_errors=True)
    return place


def from_npm(package: str) -> Path:
    """A folder with ``node_modules`` for a package with its version. Skips without Node.js and npm."""
    require("npm")

    def install(folder: Path) -> None:
        _run(folder, "npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", str(folder), package)

    try:
        return fetched(package, install)
    except subprocess.CalledProcessError as error:
        unavailable(f"npm does not give {package}: {str(error.stderr).strip()[-200:]}")


def from_pypi(package: str, *others: str) -> Path:
    """A virtual environment with a package with its version, and with the other requirements."""
    uv = str(Path(sys.executable).with_name("uv"))

    def install(folder: Path) -> None:
        _run(folder, uv, "venv", "--no-project", "--relocatable", f"--python={sys.executable}", str(folder))
        _run(folder, uv, "pip", "install", f"--python={folder}/bin/python", package, *others)

    try:
        return fetched(package, install)
    except subprocess.CalledProcessError as error:
        pytest.fail(f"PyPI does not give {package}: {str(error.stderr).strip()[-500:]}")


def from_maven(artifact: str) -> Path:
    """A folder with the content of the archive ``GROUP:NAME:VERSION:TYPE``. Skips without Maven."""
    require("mvn")

    def install(folder: Path) -> None:
        _run(folder, "mvn", "-B", "-q", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={folder}")
        (archive,) = folder.iterdir()
        shutil.unpack_archive(archive, folder)
        archive.unlink()

    try:
        return fetched(artifact.replace(":", "_"), install)
    except subprocess.CalledProcessError as error:
        pytest.fail(f"Maven does not give {artifact}: {str(error.stdout).strip()[-500:]}")


def from_go(package: str) -> Path:
    """A folder with the program that a Go package with its version is built to. Skips without Go."""
    require("go")

    def install(folder: Path) -> None:
        _run(folder, "go", "install", package, GOBIN=str(folder))

    try:
        return fetched(package.replace("/", "_"), install)
    except subprocess.CalledProcessError as error:
        pytest.fail(f"go does not build {package}: {str(error.stderr).strip()[-500:]}")


def from_debian(package: str, program: str) -> Path:
    """A program that needs only the C library: the machine's own, else from Debian's package. Skips without either."""
    if found := shutil.which(program):
        return Path(found)
    try:
        return fetched(package, lambda folder: _unpack(package, folder)) / "usr/bin" / program
    except (OSError, subprocess.CalledProcessError) as error:
        reason = getattr(error, "stderr", "") or error
        unavailable(f"no {program}, and apt-get does not give the package {package}: {str(reason).strip()[-200:]}")


def _unpack(package: str, folder: Path) -> None:
    """By the machine's package lists, else by lists of our own: a fresh machine has none."""
    state = folder / "state"
    (state / "lists/partial").mkdir(parents=True)
    (state / "status").touch()
    own = [f"-oDir::State={state}", f"-oDir::State::status={state}/status", f"-oDir::Cache={state}"]
    own += ["-oDebug::NoLocking=true", "-oAcquire::Languages=none"]
    try:
        _run(folder, "apt-get", "download", package)
    except subprocess.CalledProcessError:
        _run(folder, "apt-get", *own, "update")
        _run(folder, "apt-get", *own, "download", package)
    (archive,) = folder.glob("*.deb")
    _run(folder, "dpkg", "-x", str(archive), str(folder))
    archive.unlink()
    shutil.rmtree(state)


def _run(folder: Path, *command: str, **variables: str) -> None:
    environment = {**os.environ, **variables}
    subprocess.run(command, cwd=folder, env=environment, check=True, capture_output=True, text=True)
