"""Builds ``kubectl pgherd`` for krew: a self-contained program for this platform, and its manifest.

``python hack/krew [--release URL] [--into FOLDER]`` writes both to that folder, by default ``build/krew``. A release
runs it once on each platform. If the manifest already exists, the platform is added to it. So is each
other platform whose archive is in the folder.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import platform
import shutil
import subprocess
import sys
import tarfile
import tomllib
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[2]
UV = Path(sys.executable).with_name("uv")
PYINSTALLER = "pyinstaller==6.22.3"
PROGRAM = "kubectl-pgherd"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "arm64": "arm64"}
DESCRIPTION = """\
Shows what a change will do before it runs, and why it ran afterwards: status, plan, apply, switchover, restore,
logs, psql, and a web console with your own rights. Clusters are those of pgherd or of the Zalando operator.
"""


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--repository", default="https://github.com/pgherd/pgherd")
    options.add_argument("--release", default="{repository}/releases/download/v{version}")
    options.add_argument("--into", type=Path, default=ROOT / "build/krew")
    options.add_argument("--only-manifest", action="store_true", help="build no program")
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    given = options.parse_args()
    release = given.release.format(repository=given.repository, version=version)
    build = given.into.absolute()
    if not given.only_manifest:
        archive = build / f"pgherd-{version}-{platform.system().lower()}-{ARCHITECTURES[platform.machine()]}.tar.gz"
        _pack(_program(build), archive)
        print(f"{archive} ({archive.stat().st_size / 2**20:.0f} MiB)")
    entries = [_entry(archive, release) for archive in sorted(build.glob(f"pgherd-{version}-*-*.tar.gz"))]
    if not entries:
        sys.exit(f"krew: {build} has no program of version {version}. Run this without --only-manifest.")
    manifest = build / "pgherd.yaml"
    manifest.write_text(yaml.safe_dump(_manifest(manifest, given.repository, version, entries), sort_keys=False))
    print(manifest)


def _entry(archive: Path, release: str) -> dict[str, Any]:
    *_, system, machine = archive.name.removesuffix(".tar.gz").split("-")
    return {
        "selector": {"matchLabels": {"os": system, "arch": machine}},
        "uri": f"{release}/{archive.name}",
        "sha256": hashlib.sha256(archive.read_bytes()).hexdigest(),
        "bin": f"{PROGRAM}/{PROGRAM}",
    }


def _program(build: Path) -> Path:
    """A folder in ``build`` with the program, its Python and the locked packages of the extra ``console``."""
    place = build / "environment"
    shutil.rmtree(place, ignore_errors=True)
    python = place / "bin/python"
    environment = {**os.environ, "VIRTUAL_ENV": str(place)}

    def run(*command: str | Path, **more: Any) -> None:
        subprocess.run(command, cwd=ROOT, env=environment, check=True, **more)

    run(UV, "venv", "-q", "--python", sys.executable, place)
    locked = ("--frozen", "--no-dev", "--extra", "console", "--no-emit-project", "-o", place / "locked.txt")
    run(UV, "export", "-q", *locked, stdout=subprocess.DEVNULL)
    run(UV, "pip", "install", "-q", "-r", place / "locked.txt")
    run(UV, "pip", "install", "-q", "--no-deps", ROOT)
    run(UV, "pip", "install", "-q", PYINSTALLER)
    command = [python, "-m", "PyInstaller", "--noconfirm", "--log-level", "ERROR", "--name", PROGRAM]
    command += ["--distpath", build, "--workpath", place / "work", "--specpath", place]
    for package in ("pgarchive", "pgdiagnosis", "pgjobs", "uvicorn"):
        command += ["--collect-submodules", package]
    # This includes the source files. The CRDs take descriptions from them, and pods get the text of a module.
    command += ["--collect-all", "pgherd"]
    command += ["--exclude-module", "localkube"]
    run(*command, ROOT / "hack/krew/entry.py")
    shutil.rmtree(place)
    return build / PROGRAM


def _pack(folder: Path, archive: Path) -> None:
    """Pack the program with links replaced by their targets, because krew refuses archives with links."""
    with tarfile.open(archive, "w:gz", dereference=True) as pack:
        pack.add(folder, folder.name)
        pack.add(ROOT / "LICENSE", "LICENSE")


def _manifest(previous: Path, repository: str, version: str, entries: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the manifest, including platforms already built for this version."""
    spec = yaml.safe_load(previous.read_text())["spec"] if previous.is_file() else {}
    known = spec.get("platforms", []) if spec.get("version") == f"v{version}" else []
    built = [entry["selector"] for entry in entries]
    return {
        "apiVersion": "krew.googlecontainertools.github.com/v1alpha2",
        "kind": "Plugin",
        "metadata": {"name": "pgherd"},
        "spec": {
            "version": f"v{version}",
            "homepage": repository,
            "shortDescription": "Manage PostgreSQL clusters and preview changes",
            "description": DESCRIPTION,
            "platforms": [*(one for one in known if one["selector"] not in built), *entries],
        },
    }


if __name__ == "__main__":
    main()
