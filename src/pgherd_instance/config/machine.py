"""Facts about the machine, collected in one frozen value so that the rest of the configuration is pure."""

from __future__ import annotations

import locale
import os
import re
import socket
import subprocess
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from pgarchive.system.memory import CONTAINER, MEBIBYTE
from pgherd_instance.config.environment import Environment
from pgherd_instance.system.paths import Paths
from pgherd_instance.system.volume import major_of

# Default for a pod that runs as a plain process. No limit is enforced there, and it must not take all the memory.
POD_PROCESS_MEMORY = 1024 * MEBIBYTE
# This PAM module runs token_login.py.
PAM_MODULE = "usr/lib/*/security/pam_exec.so"


@dataclass(frozen=True)
class Installation:
    """One installed major version. ``pam`` is True if it supports PAM logins. ``minor`` is 0 if unknown."""

    bin_dir: str
    libraries: frozenset[str]
    pam: bool
    minor: int


@dataclass(frozen=True)
class Machine:
    """The observed machine.

    ``memory_mb`` is in MiB. If the data directory is empty, ``data_version`` is '' and ``cluster_version`` is the
    version of the data to copy, if any. ``locales`` are the requested locales that exist.
    """

    memory_mb: int
    data_version: str
    installations: Mapping[str, Installation]
    locales: frozenset[str]
    ipv6: bool
    cluster_version: str = ""
    has_no_predecessor: bool = False
    """True if the store has answered that ``spec.backup.recover`` has nothing to continue."""
    awaits_choice: bool = False
    """True if the cluster lacks ``spec.backup.recover``, and an archive of its name may exist."""
    selection: str = ""
    """The earlier archive of this name that ``spec.clone`` chooses, as ``UID@TIME``."""


def observe(environment: Environment, locales: Iterable[str]) -> Machine:
    """Inspect the machine. Never raises: anything that is missing is left out of the result."""
    paths = environment.paths
    return Machine(
        memory_mb=memory(environment) // MEBIBYTE,
        data_version=major_of(paths.data),
        installations=installations(paths),
        locales=frozenset(name for name in locales if has_locale(name)),
        ipv6=has_ipv6(),
    )


def memory(environment: Environment) -> int:
    """Return the minimum of physical memory, cgroup limit and ``PGHERD_MEMORY_LIMIT``, in bytes (spec instance 1.7)."""
    physical = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    found = (environment.memory_limit, CONTAINER.limit())
    limits = [physical, *(limit for limit in found if limit)]
    if environment.paths.root is not None and environment.memory_limit is None:
        limits.append(POD_PROCESS_MEMORY)
    return min(limits)


def installations(paths: Paths) -> dict[str, Installation]:
    """Return every major version in ``/usr/lib/postgresql`` that has a server binary."""
    found: dict[str, Installation] = {}
    module = any(paths.real("/").glob(PAM_MODULE))
    try:
        directories = list(paths.installed.iterdir())
    except OSError:
        return found
    for directory in directories:
        bin_dir = paths.bin_dir(directory.name)
        if re.fullmatch(r"\d+", directory.name) and (bin_dir / "postgres").exists():
            pam = module and _knows_pam(bin_dir)
            found[directory.name] = Installation(str(bin_dir), libraries(bin_dir), pam, _minor(bin_dir))
    return found


def _minor(bin_dir: Path) -> int:
    version = re.search(r" \d+\.(\d+)", _output(bin_dir / "postgres", "--version"))
    return int(version[1]) if version else 0


def libraries(bin_dir: Path) -> frozenset[str]:
    """Return library names without ``.so``. Debian keeps them in ``lib``, other builds in ``lib/postgresql``."""
    lib = bin_dir.resolve().parent / "lib"
    return frozenset(file.stem for directory in (lib, lib / "postgresql") for file in directory.glob("*.so"))


def _knows_pam(bin_dir: Path) -> bool:
    """Return True if the server was built with PAM. Otherwise one ``pam`` line invalidates all of pg_hba.conf."""
    return "--with-pam" in _output(bin_dir / "pg_config", "--configure")


def _output(program: Path, option: str) -> str:
    try:
        return subprocess.run([program, option], capture_output=True, text=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return ""


def has_locale(name: str) -> bool:
    before = locale.setlocale(locale.LC_COLLATE)
    try:
        locale.setlocale(locale.LC_COLLATE, name)
    except locale.Error:
        return False
    locale.setlocale(locale.LC_COLLATE, before)
    return True


def has_ipv6() -> bool:
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as probe:
            probe.bind(("::", 0))
    except OSError:
        return False
    return True
