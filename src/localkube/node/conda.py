"""Programs from conda-forge, without conda: the packages that ``hack/generators/lock_programs.py`` pins by SHA-256.

A package is a zip file with two archives. ``pkg`` is unpacked without headers and manuals. ``info`` lists the files
that contain the long build prefix, which is replaced with the real path. In binaries it is padded with zeros to keep
all offsets.
"""

from __future__ import annotations

import bz2
import hashlib
import io
import json
import os
import platform
import re
import subprocess
import sys
import tarfile
import threading
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from localkube.node.installation import PackageError, Progress, install_once, silent

CHANNEL = "conda-forge"
PUBLIC = "https://conda.anaconda.org"
TIMEOUT = 60
"""Network timeout in seconds."""

_EXTRACTING = threading.Lock()
"""tar fails if another one creates a missing directory at the same moment."""
DOWNLOADS = 4
"""Packages that are fetched and unpacked at once."""

NOT_NEEDED = (
    "include", "info", "man", "sbin", "share/man", "share/info", "share/doc", "share/gtk-doc", "etc/conda", "lib/cmake",
    "lib/pkgconfig", "lib/pgxs", "lib/*.a",
)  # fmt: skip
RELOCATABLE = ("postgres", "pg_config", "pg_ctl", "initdb", "pg_upgrade")
"""Programs whose prefix is padded with slashes instead. They have its length compiled in, and with another length a
copy of them would not find its files relative to itself."""


@dataclass(frozen=True)
class Program:
    """A program with all that it needs but the C library. ``packages``: files below the channel, and their SHA-256."""

    name: str
    version: str
    packages: Mapping[str, str]

    @property
    def edition(self) -> str:
        """A directory name that changes whenever one of the packages changes."""
        return f"{self.version}-{hashlib.sha256(json.dumps(self.packages).encode()).hexdigest()[:8]}"


def locked(lock: Path, name: str) -> Program | None:
    """Return the lock file's entry for this architecture, or None."""
    entry = json.loads(lock.read_text()).get(name, {}).get(platform.machine())
    return Program(name, entry["version"], entry["packages"]) if entry else None


def locked_majors(lock: Path) -> list[int]:
    """Return the major versions of PostgreSQL that the lock file has for this architecture."""
    names = (name.split() for name, entries in json.loads(lock.read_text()).items() if platform.machine() in entries)
    return [int(words[1]) for words in names if words[0] == "postgresql"]


def install(program: Program, place: Path, progress: Progress = silent) -> Path:
    """Download the program into ``place`` unless it is already there. Blocks.

    :raises PackageError: a download failed or does not match the lock file.
    """
    return install_once(place, lambda tree: unpack(program, tree, place, progress))


def unpack(
    program: Program, tree: Path, place: Path, progress: Progress = silent, omitted: Sequence[str] = NOT_NEEDED
) -> dict[str, list[str]]:
    """Download the program into ``tree``, to run at ``place``. Return the paths of each package's files.

    :raises PackageError: a download failed or does not match the lock file.
    """
    channel = address()
    progress(f"{program.name}: downloading", 0.05)
    paths = {}
    with ThreadPoolExecutor(DOWNLOADS) as pool:
        work = {
            file: pool.submit(_add, f"{channel}/{file}", digest, tree, place, omitted)
            for file, digest in program.packages.items()
        }
        for file, package in work.items():
            paths[file] = package.result()
            progress(f"{program.name}: downloading", len(paths) / len(work))
    return paths


def address() -> str:
    """Return the URL of conda-forge: the mirror configured for conda or mamba, else the public one.

    ``CONDA_CHANNEL_ALIAS``, then ``custom_channels``, ``mirrored_channels`` and ``channel_alias`` of the first file
    that has one of them (docs.conda.io, "Using the .condarc conda configuration file").
    """
    if alias := os.environ.get("CONDA_CHANNEL_ALIAS"):
        return f"{alias.rstrip('/')}/{CHANNEL}"
    for settings in _settings():
        if base := (settings.get("custom_channels") or {}).get(CHANNEL):
            return f"{base.rstrip('/')}/{CHANNEL}"
        if mirrors := (settings.get("mirrored_channels") or {}).get(CHANNEL):
            return str(mirrors[0]).rstrip("/")
        if alias := settings.get("channel_alias"):
            return f"{alias.rstrip('/')}/{CHANNEL}"
    return f"{PUBLIC}/{CHANNEL}"


def _settings() -> Iterator[Mapping[str, Any]]:
    """Yield conda's user settings, then its system settings. Invalid files are skipped."""
    home = Path.home()
    named = os.environ.get("CONDARC") or os.environ.get("MAMBARC")
    files = [Path(named)] if named else []
    files += [home / ".condarc", home / ".conda/.condarc", home / ".config/conda/.condarc", home / ".mambarc"]
    for file in (*files, Path("/etc/conda/.condarc")):
        try:
            settings = yaml.safe_load(file.read_text())
        except (OSError, UnicodeDecodeError, yaml.YAMLError):
            continue
        if isinstance(settings, dict):
            yield settings


def _add(url: str, digest: str, tree: Path, place: Path, omitted: Sequence[str]) -> list[str]:
    """Unpack one package into ``tree``, which will be at ``place``. Return the paths of its files."""
    content, metadata = _tars(url, _download(url, digest))
    _extract(content, tree, omitted)
    with tarfile.open(fileobj=io.BytesIO(metadata)) as info:
        described = info.extractfile("info/paths.json")
        assert described is not None
        files = json.load(described)["paths"]
    for file in files:
        path = tree / file["_path"]
        if "prefix_placeholder" in file and path.is_file():
            _settle(
                path, file["prefix_placeholder"].encode(), str(place).encode(), binary=file["file_mode"] == "binary"
            )
    return [file["_path"] for file in files]


def _download(url: str, digest: str) -> bytes:
    # They take 0.1 s to import, and are needed once per machine.
    import requests
    from requests.adapters import HTTPAdapter
    from urllib3.util import Retry

    where = f"{url.rpartition('/')[2]} from {urlsplit(url).hostname}"
    fix = "check the network; to use a mirror of conda-forge, configure conda or set CONDA_CHANNEL_ALIAS"
    again = HTTPAdapter(max_retries=Retry(3, backoff_factor=0.5, status_forcelist=(429, 502, 503, 504)))
    try:
        with requests.Session() as session:
            session.mount(url, again)
            answer = session.get(url, timeout=TIMEOUT)
    except requests.RequestException as error:
        # The address may hold a password, and so may the error's text.
        raise PackageError(f"{where}: {type(error).__name__}. To fix: {fix}") from None
    if not answer.ok:
        raise PackageError(f"{where}: {answer.status_code} {answer.reason}. To fix: {fix}")
    if hashlib.sha256(answer.content).hexdigest() != digest:
        raise PackageError(f"{where} does not have the expected SHA-256. To fix: use another mirror")
    return answer.content


def _extract(content: bytes, tree: Path, omitted: Sequence[str]) -> None:
    left_out = [f"--exclude={pattern}" for pattern in omitted]
    command = ["tar", "-x", "--no-same-owner", "--anchored", "--wildcards", "--no-wildcards-match-slash", *left_out]
    with _EXTRACTING:
        tar = subprocess.run([*command, "-C", str(tree)], input=content, stderr=subprocess.PIPE, check=False)
    if tar.returncode:
        raise PackageError(f"tar failed: {tar.stderr.decode().strip()[-200:]}")


def _tars(url: str, package: bytes) -> tuple[bytes, bytes]:
    """Return the tar with a package's files and the tar with its metadata. The older format has both in one."""
    if url.endswith(".tar.bz2"):
        both = bz2.decompress(package)
        return both, both
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        from backports import zstd
    with zipfile.ZipFile(io.BytesIO(package)) as archive:
        parts = {name.partition("-")[0]: name for name in archive.namelist()}
        return zstd.decompress(archive.read(parts["pkg"])), zstd.decompress(archive.read(parts["info"]))


def _settle(path: Path, built_for: bytes, place: bytes, *, binary: bool) -> None:
    """Replace the build prefix in a file with ``place``."""
    content = path.read_bytes()
    if not binary:
        path.write_bytes(content.replace(built_for, place))
        return
    if len(place) > len(built_for):
        raise PackageError(
            f"{os.fsdecode(place)} is longer than {len(built_for)} bytes. To fix: PGHERD_HOME=/a/shorter/path"
        )

    if path.name in RELOCATABLE:
        place = place.ljust(len(built_for), b"/")

    def filled(text: re.Match[bytes]) -> bytes:
        return text[0].replace(built_for, place).ljust(len(text[0]), b"\0")

    path.write_bytes(re.sub(re.escape(built_for) + rb"[^\0]*", filled, content))
