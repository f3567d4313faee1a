# /// script
# requires-python = ">=3.11"
# dependencies = ["py-rattler>=0.28"]
# ///
"""Pins the newest matching conda-forge packages of each program, with their SHA-256.

    .venv/bin/uv run --script hack/generators/lock_programs.py

If the channel lacks a program for an architecture, the previous entry is kept. Without an entry,
``localkube.node.packages`` and ``hack/installers/programs.py`` search elsewhere. ``CONDA_CHANNEL_ALIAS`` selects a
mirror, which is not recorded.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Collection
from pathlib import Path
from typing import Any

from rattler import BuildString, Channel, GenericVirtualPackage, PackageName, RepoDataRecord, Version, solve
from rattler.exceptions import SolverError

ROOT = Path(__file__).resolve().parents[2]
MACHINES = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}
FILES = {
    # docs/develop/decisions/020-programs.md says why not 14 to 16, and when 17 can follow.
    "src/localkube/node/programs.json": {
        # Its builds expect the time zones in tzcode, which no longer has them.
        "postgresql 12": "postgresql=12 tzdata",
        "postgresql 13": "postgresql=13",
        "postgresql 18": "postgresql=18",
        "vector 18": "pgvector",
        "postgis 18": "postgis",
        "patchelf": "patchelf",
        "etcd": "etcd",
        # The last version with libxml2.so.2, for the wheels. This build needs no ICU.
        "libxml2": "libxml2=2.13.9[build=h2cb61b6_0] libxslt",
    },
    "hack/installers/programs.json": {
        "helm": "kubernetes-helm=4.1",
        # It patches on the client, while version 4 uses server-side apply.
        "helm@3": "kubernetes-helm=3",
        "kubectl": "kubernetes-client=1.34",
        "shellcheck": "shellcheck",
        "actionlint": "actionlint",
        # Version 3 writes signatures that older verifiers cannot read.
        "cosign": "cosign=2",
        # Debian's build cannot discover pods.
        "prometheus": "prometheus",
        "kube-apiserver": "kubernetes-server=1.34 etcd coredns",
        "minio": "minio-server",
        "garage": "garage",
        "rclone": "rclone",
    },
}
EXTENDS = {"vector 18": "postgresql 18", "postgis 18": "postgresql 18"}
"""Extension → its server. The extension must fit the server's packages, and its entry omits them."""
OMITTED = {"sqlite"}
"""PROJ depends on this command line tool, whose old builds would overwrite the library of libsqlite."""
PUBLIC = "https://conda.anaconda.org"
NEEDED_OF_MACHINES = {"__unix": "0", "__linux": "4.18", "__glibc": "2.28"}
"""The oldest supported system, RHEL 8."""


async def entry(desired: str, platform: str, present: Collection[str] = ()) -> dict[str, Any] | None:
    """Return the program's version and file → SHA-256 of its packages, or None if the channel lacks it.

    ``present`` are the files of packages that are installed already.
    """
    channel = Channel(f"{os.environ.get('CONDA_CHANNEL_ALIAS', PUBLIC).rstrip('/')}/conda-forge")
    machine = [
        GenericVirtualPackage(PackageName(name), Version(version), BuildString("0"))
        for name, version in NEEDED_OF_MACHINES.items()
    ]
    specs = [*desired.split(), *map(exactly, present)]
    try:
        records = await solve([channel], specs, platforms=[platform, "noarch"], virtual_packages=machine)
    except SolverError as problem:
        print(f"{desired} for {platform}: {str(problem).splitlines()[0]}")
        return None
    records = [one for one in records if file_of(one) not in present and one.name.normalized not in OMITTED]
    name = desired.partition("=")[0]
    version = next(str(record.version) for record in records if record.name.normalized == name)
    print(f"{desired} for {platform}: {version}, {sum(record.size or 0 for record in records) / 1e6:.0f} MB")
    return {
        "version": version,
        "packages": {file_of(one): digest(one) for one in sorted_by_name(records)},
    }


def file_of(record: RepoDataRecord) -> str:
    return f"{record.subdir}/{record.file_name}"


def exactly(file: str) -> str:
    """Return the specification that only this package file matches."""
    name, version, build = Path(file).name.removesuffix(".conda").removesuffix(".tar.bz2").rsplit("-", 2)
    return f"{name} =={version} {build}"


def sorted_by_name(records: list[RepoDataRecord]) -> list[RepoDataRecord]:
    return sorted(records, key=lambda record: record.name.normalized)


def digest(record: RepoDataRecord) -> str:
    assert record.sha256, f"{record.file_name} has no SHA-256"
    return record.sha256.hex()


async def main() -> None:
    for file, programs in FILES.items():
        path = ROOT / file
        previous = json.loads(path.read_text()) if path.exists() else {}
        locks = {}
        for program, desired in programs.items():
            locks[program] = previous.get(program, {})
            for machine, platform in MACHINES.items():
                server = locks[EXTENDS[program]].get(machine) if program in EXTENDS else {"packages": {}}
                if server and (found := await entry(desired, platform, server["packages"])):
                    locks[program][machine] = found
        path.write_text(json.dumps(locks, indent=1) + "\n")


if __name__ == "__main__":
    asyncio.run(main())
