"""Requirements of ``pgherd up``, checked before anything starts and by ``pgherd doctor``."""

from __future__ import annotations

import importlib.util
import os
import platform
import shutil
import socket
import subprocess
import sys
from collections import defaultdict
from collections.abc import Collection, Iterator
from importlib import metadata
from pathlib import Path

import psutil

from localkube.node import packages
from localkube.node.sandbox import SandboxError, probe
from localkube.node.wheels import DEBIAN_PACKAGES
from pgherd.cli.extras import install_command
from pgherd.cli.local.home import Home, LocalSettings
from pgherd.client.views.checks import Check, CheckState
from pgherd.errors import LocalError
from pgherd_instance.system import patroni_version

MACHINES = ("x86_64", "aarch64")
SYSTEM_CALLS = ("memfd_create", "pidfd_open")
"""A Python that was built for an old C library, such as conda's, lacks them."""
NEEDED_DISK = 600 * 2**20
"""Bytes: the programs, two small members and their write-ahead log."""

OF_EXTENSIONS = {"libossp-uuid.so.16": "uuid-ossp", "libxslt.so.1": "xml2"}
"""Libraries that only an extension needs."""


def checks(
    home: Home, settings: LocalSettings, majors: Collection[int] = packages.MAJORS, *, running: bool
) -> Iterator[Check]:
    """Run the checks for these versions. If this home's cluster is ``running``, its port may be in use."""
    yield _python()
    yield (system := _platform())
    if system.state is CheckState.MISSING:
        return  # the other checks and their fixes assume Linux
    yield _python_packages()
    if _is_installed("patroni"):
        yield _patroni()
    if set(majors) & set(packages.from_wheels()):
        yield _libraries()
    yield _disk(home)
    yield _addresses(settings)
    yield (
        Check("port", CheckState.OK, f"{settings.server} is used by this local cluster") if running else _port(settings)
    )
    yield _user(home)


def require(home: Home, settings: LocalSettings, majors: Collection[int], *, running: bool) -> list[str]:
    """Return the warnings with their fixes. Raises LocalError that lists every missing requirement with its fix."""
    lines: dict[CheckState, list[str]] = defaultdict(list)
    for check in checks(home, settings, majors, running=running):
        lines[check.state].append(f"{check.title}: {check.result}" + (f". To fix: {check.fix}" if check.fix else ""))
    if lines[CheckState.MISSING]:
        raise LocalError("\n        ".join(lines[CheckState.MISSING]))
    return lines[CheckState.WARNING]


def _python() -> Check:
    text = f"{platform.python_version()} ({sys.executable})"
    if platform.system() == "Linux" and (lacking := [name for name in SYSTEM_CALLS if not hasattr(os, name)]):
        fix = "install pgherd with your distribution's Python"
        return Check("Python", CheckState.MISSING, f"{text} was built without os.{lacking[0]}, which pods need", fix)
    venv = importlib.util.find_spec("ensurepip") is not None
    return Check(
        "Python", CheckState.OK, text if venv else f"{text}, without venv (Debian: apt-get install python3-venv)"
    )


def _platform() -> Check:
    text = f"{platform.system()} {platform.machine()}"
    if platform.system() == "Linux" and platform.machine() in MACHINES:
        return Check("machine", CheckState.OK, text)
    return Check(
        "machine",
        CheckState.MISSING,
        f"{text}: there are no PostgreSQL packages for it",
        "use Linux on x86_64 or aarch64, or any Kubernetes cluster with pgherd run",
    )


def _python_packages() -> Check:
    """Check the packages that the ``local`` extra requires on this platform and Python."""
    packages = _required_packages()
    missing = [name for name in packages if not _is_installed(name)]
    if missing:
        fix = install_command("local")
        return Check("Python packages", CheckState.MISSING, f"not installed: {', '.join(missing)}", fix)
    return Check("Python packages", CheckState.OK, ", ".join(packages))


def _required_packages() -> list[str]:
    try:
        from packaging.requirements import Requirement
    except ImportError:
        return ["packaging"]  # it comes with the extra, too
    requirements = map(Requirement, metadata.requires("pgherd") or ())
    return [one.name for one in requirements if one.marker and one.marker.evaluate({"extra": "local"})]


def _is_installed(package: str) -> bool:
    try:
        return bool(metadata.version(package))
    except metadata.PackageNotFoundError:
        return False


def _patroni() -> Check:
    if problem := patroni_version.problem():
        return Check("Patroni", CheckState.MISSING, problem, patroni_version.fix())
    return Check("Patroni", CheckState.OK, patroni_version.REVIEWED)


def _libraries() -> Check:
    """Check the loader's cache, so that missing libraries are reported before any download."""
    tool = shutil.which("ldconfig", path=f"{os.environ.get('PATH', '')}:/sbin:/usr/sbin")
    if not tool:
        return Check("libraries", CheckState.WARNING, "cannot be listed here (no ldconfig); checked after the download")
    listed = subprocess.run([tool, "-p"], capture_output=True, text=True, check=False).stdout
    missing = [name for name in packages.system_libraries() if f"\t{name} " not in listed]
    if not missing:
        return Check("libraries", CheckState.OK, "all libraries that PostgreSQL needs")
    fix = f"sudo apt-get install {' '.join(sorted({DEBIAN_PACKAGES[name] for name in missing}))}"
    majors = packages.from_wheels()
    versions = f"PostgreSQL {', '.join(map(str, majors))}"
    if set(missing) <= set(OF_EXTENSIONS):
        without = ", ".join(OF_EXTENSIONS[name] for name in missing)
        return Check(
            "libraries",
            CheckState.WARNING,
            f"the extension {without} cannot be used in {versions}: no {', '.join(missing)}",
            fix,
        )
    lacking = f"not installed: {', '.join(missing)}"
    if majors != packages.MAJORS:
        return Check("libraries", CheckState.WARNING, f"{versions} cannot run: {lacking}", fix)
    return Check("libraries", CheckState.MISSING, lacking, fix)


def _disk(home: Home) -> Check:
    place = next(directory for directory in (home.directory, *home.directory.parents) if directory.exists())
    free = shutil.disk_usage(place).free
    text = f"{free / 2**30:.1f} GiB free in {home.directory}"
    if free >= NEEDED_DISK:
        return Check("disk", CheckState.OK, text)
    fix = f"free {NEEDED_DISK / 2**20:.0f} MiB, or set PGHERD_HOME to a directory on another disk"
    return Check("disk", CheckState.MISSING, text, fix)


def _addresses(settings: LocalSettings) -> Check:
    with socket.socket() as probe_socket:
        try:
            probe_socket.bind((settings.address, 0))
        except OSError as error:
            fix = "bring the interface lo up: ip link set lo up"
            return Check("addresses", CheckState.MISSING, f"{settings.address}: {error.strerror}", fix)
    return Check("addresses", CheckState.OK, f"{settings.address_range}, on loopback only")


def _port(settings: LocalSettings) -> Check:
    with socket.socket() as probe_socket:
        probe_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe_socket.bind((settings.address, settings.port))
        except OSError as error:
            holder = _other_home(settings.address)
            fix = "use another range: pgherd up --address-range 127.99.0.0/16"
            if holder:
                fix = f"stop it: PGHERD_HOME={holder} pgherd down; or {fix}"
            occupant = f"a local cluster under {holder}" if holder else f"another program ({error.strerror})"
            return Check("port", CheckState.MISSING, f"{settings.server} is taken by {occupant}", fix)
    return Check("port", CheckState.OK, f"{settings.server} is free")


def _other_home(address: str) -> str:
    """Home directory of the localkube at this address. Empty if none is visible."""
    for process in psutil.process_iter(["cmdline"]):
        words = process.info["cmdline"] or []
        if "serve" in words and "--address" in words and address in words and "--home" in words:
            return str(Path(words[words.index("--home") + 1]).parent)
    return ""


def _user(home: Home) -> Check:
    place = next(directory for directory in (home.directory, *home.directory.parents) if directory.exists())
    try:
        sandbox = probe(place)
    except SandboxError as error:
        return Check("user", CheckState.MISSING, str(error), "follow the advice in the error")
    who = f"pods run as user id {sandbox.uid}"
    ended = "each in a PID namespace" if sandbox.namespace else "without PID namespaces"
    return Check("user", CheckState.OK, f"{who}, {ended}")
