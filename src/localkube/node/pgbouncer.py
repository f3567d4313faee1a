"""PgBouncer 1.21 or later. Older versions lose prepared statements in transaction mode.

An installed PgBouncer is used if it is recent enough. Otherwise apt downloads a signed package from the machine's
release, or from a newer one on an old Debian. Nothing is installed system-wide: the program is unpacked atomically into
the cache with all its libraries, including the C library, and uses only those.
"""

from __future__ import annotations

import platform
import re
import shutil
import subprocess
from pathlib import Path

from localkube.node.installation import PackageError, install_once, run
from localkube.node.packages import patchelf

OLDEST = (1, 21)
DEBIAN = "trixie"
"""The first release of Debian that has one; its number is 13."""

FIX = "install PgBouncer 1.21 or newer on this machine"


def ensure_pgbouncer(cache: Path) -> Path:
    """The program, fetched first if neither machine nor cache has it; that takes some seconds. Blocks.

    :raises PackageError: it is not available.
    """
    installed = shutil.which("pgbouncer", path="/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin")
    if installed and version(Path(installed)) >= OLDEST:
        return Path(installed)
    place = cache / "pgbouncer-bundle"
    return install_once(place, lambda tree: _fill(tree, place, cache)) / "bin/pgbouncer"


def version(*program: str | Path) -> tuple[int, ...]:
    """Return the version that the command reports, or () if it does not run."""
    answer = subprocess.run([*program, "--version"], capture_output=True, text=True, check=False).stdout
    hit = re.search(r"PgBouncer (\d+)\.(\d+)", answer)
    return (int(hit[1]), int(hit[2])) if hit else ()


def _fill(tree: Path, place: Path, cache: Path) -> None:
    """``tree`` will be at ``place``."""
    if missing := [tool for tool in ("apt-get", "dpkg") if not shutil.which(tool)]:
        raise PackageError(f"PgBouncer: there is no {' and no '.join(missing)} here to fetch it with: {FIX}")
    directory = tree.parent
    for package in _fetch(directory):
        run("dpkg", "-x", str(package), str(directory / "root"))
    _collect(directory / "root", tree)
    (loader,) = (tree / "lib").glob("ld-linux*")
    program = tree / "bin/pgbouncer"
    if version(loader, "--library-path", tree / "lib", program) < OLDEST:
        raise PackageError(f"PgBouncer: apt offers no recent enough version: {FIX}")
    tool = patchelf(cache)
    run(tool, "--set-interpreter", str(place / "lib" / loader.name), str(program))
    run(tool, "--force-rpath", "--set-rpath", "$ORIGIN/../lib", str(program))


def _fetch(directory: Path) -> list[Path]:
    """The package and the libraries that it depends on, as if nothing were installed, with lists of apt's own."""
    state, archives = directory / "state", directory / "cache/archives"
    for path in (state / "lists/partial", archives / "partial"):
        path.mkdir(parents=True)
    settings = {
        "Dir::State": state,
        "Dir::State::status": "/dev/null",
        "Dir::Cache": directory / "cache",
        "Debug::NoLocking": "true",
        "APT::Sandbox::User": "root",
        "Acquire::Languages": "none",
        "Acquire::Retries": "1",
        "Acquire::http::Timeout": "10",
        "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled": "false",
        **_sources(directory),
    }
    options = [word for name, value in settings.items() for word in ("-o", f"{name}={value}")]
    run("apt-get", *options, "--quiet", "update")
    run("apt-get", *options, "--yes", "--quiet", "--no-install-recommends", "--download-only", "install", "pgbouncer")
    return [package for kind in ("pgbouncer", "lib") for package in archives.glob(f"{kind}*.deb")]


def _sources(directory: Path) -> dict[str, str | Path]:
    """Return apt's source settings: on Debian only the main archive, of a newer release if needed."""
    system = platform.freedesktop_os_release()
    if system.get("ID") != "debian" or "VERSION_ID" not in system:
        return {}
    release, too_old = system["VERSION_CODENAME"], int(system["VERSION_ID"]) < 13
    # With release information, apt omits sources whose lists it has not downloaded, as on a new machine.
    question = ["apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)"]
    question += ["Created-By: Packages", f"Release: {release}"]
    mirrors = subprocess.run(question, capture_output=True, text=True, check=False).stdout.split()
    if not mirrors and not too_old:
        return {}
    if not mirrors:
        raise PackageError(f"PgBouncer: apt knows no mirror of Debian {release} here: {FIX}")
    file, desired = directory / "sources.list", DEBIAN if too_old else release
    file.write_text(f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirrors[0]} {desired} main\n")
    return {"Dir::Etc::sourcelist": file, "Dir::Etc::sourceparts": "/dev/null"}


def _collect(root: Path, tree: Path) -> None:
    """``bin/pgbouncer``, and in ``lib`` what the unpacked loader finds that it needs."""
    for name in ("bin", "lib"):
        (tree / name).mkdir()
    program = shutil.copy2(root / "usr/sbin/pgbouncer", tree / "bin")
    loader = next((root / "usr/lib").glob("*/ld-linux*.so.*"))
    listed = run(str(loader), "--inhibit-cache", "--library-path", str(loader.parent), "--list", str(program))
    for library in {Path(word) for word in listed.split() if word.startswith(str(loader.parent))} | {loader}:
        shutil.copy2(library, tree / "lib")
