"""Build step: installs PostgreSQL and its extensions from Debian or PGDG packages.

    debian_packages.py SOURCE [--preview] MAJOR...

``pgdg`` adds the PostgreSQL project's repository, or the mirror in the variables ``PGDG_MIRROR`` and ``PGDG_KEY``.
``auto`` does the same, but continues with the base image's repository if that one cannot be read. With both, a version
without a package is left to its pinned build, unless the variable ``UNPINNED_MAJORS`` lists it.
``debian`` uses the base image's repository, which has one major version. A newer one comes from Debian's testing or
experimental release, together with its C library. ``wheels`` leaves all versions to their pinned builds.

Only ``wheels`` gives servers that lack known fixes. The other sources leave those versions out.

A missing required extension fails the build. Other extensions are skipped with a message.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import extensions
from debian_archive import BASE, EXPERIMENTAL, RELEASE_LIST, TESTING, add_releases, read, run, say
from origins import DEBIAN, PGDG, PINNED, Origins

from pgjobs.server_versions import ServerVersion

AUTO = "auto"
PGDG_ADDRESS = "https://apt.postgresql.org/pub/repos/apt"
PGDG_KEY = Path("/usr/share/postgresql-common/pgdg/apt.postgresql.org.asc")
MIRROR_KEY = Path("/etc/apt/keyrings/pgdg-mirror.asc")
PGDG_LIST = Path("/etc/apt/sources.list.d/pgdg.list")
CURRENT_PINS = ("13",)
"""The majors whose pinned build has all known fixes. A test compares this with the pins."""
FOR_EVALUATION = "For evaluation, POSTGRESQL_SOURCE=wheels takes builds that lack security fixes."
NEW_CLUSTERS = Path("/etc/postgresql-common/createcluster.conf")
PREFERENCES = Path("/etc/apt/preferences.d/libpq")
# In addition to the wheels' own dependencies.
LIBRARIES_FOR_WHEELS = ("liblua5.3-0", "libprotobuf-c1")
# The package's directory belongs to one user. Each pod creates its own, under its own user ID.
SOCKETS = Path("/run/postgresql")


class SourceError(Exception):
    """The packages are unavailable. The message includes the fix."""


def install(source: str, majors: list[str], *, preview: bool = False) -> None:
    """Raises SourceError for an unknown source and for missing packages; CalledProcessError if apt fails."""
    if source not in (AUTO, PGDG, DEBIAN, PINNED):
        raise SourceError(f"POSTGRESQL_SOURCE={source}: is not known; use auto, pgdg, debian or wheels")
    if source == PINNED and preview:
        raise SourceError("PREVIEWS: there are no wheels before a final release; use POSTGRESQL_SOURCE=pgdg or debian")
    origins = Origins.load()
    origins.previews = majors if preview else []
    run("apt-get", "update", "-q")
    if source != PINNED:
        install_common()
    if source in (AUTO, PGDG):
        origins.notes += add_pgdg(origins.previews, is_required=source == PGDG)
    for major in sorted(majors, key=int):
        offered = None if source == PINNED else offered_version(source, major)
        if source != PINNED and not preview and (reason := against(major, offered)):
            origins.notes.append(f"PostgreSQL {major} is left out: {reason}.")
        else:
            origins.servers[major] = install_server(major, preview=preview) if offered or preview else PINNED
        RELEASE_LIST.unlink(missing_ok=True)
    if not origins.servers.keys() >= set(majors):
        origins.notes.append(FOR_EVALUATION)
    if not origins.servers:
        raise SourceError("\n".join(["MAJORS: no version is left.", *origins.notes]))
    if origins.majors_from(PINNED):
        apt_install(*LIBRARIES_FOR_WHEELS)
    shutil.rmtree(SOCKETS, ignore_errors=True)
    origins.save()


def install_common() -> None:
    """Install what all server packages share, including the key of the PostgreSQL project's repository."""
    apt_install("postgresql-common")
    # Otherwise each server package creates a database cluster in the image.
    text = re.sub(r"(?m)^#?\s*create_main_cluster\b.*$", "create_main_cluster = false", NEW_CLUSTERS.read_text())
    NEW_CLUSTERS.write_text(text)


def offered_version(source: str, major: str) -> str | None:
    """Return the version of the server's package, or None if there is none."""
    server = f"postgresql-{major}"
    if server not in available() and source == DEBIAN:
        add_newer_debian(major)
    if server not in available():
        return None
    found = re.search(r"(?m)^Version: (\S+)", read("apt-cache", "show", "--no-all-versions", server))
    return found[1] if found else None


def against(major: str, offered: str | None) -> str:
    """Return why a released version is left out; empty if its package or pinned build has all known fixes."""
    if offered is None:
        is_pinned = major in CURRENT_PINS and major not in os.environ.get("UNPINNED_MAJORS", "").split()
        return "" if is_pinned else "it has no package, and no pinned build with all known fixes"
    version = ServerVersion.parse(offered.replace("~", ""))
    return f"its package {version} lacks the fixes of {version.latest}" if version.is_outdated else ""


def install_server(major: str, *, preview: bool) -> str:
    """Install a version with its extensions, and return its origin."""
    apt_install(*chosen(major, available(), preview=preview))
    return origin_of(f"postgresql-{major}")


def origin_of(package: str) -> str:
    """Return the repository of an installed package. apt takes Debian's if that is newer."""
    installed = read("dpkg-query", "--show", "--showformat=${Version}", package)
    offers = read("apt-cache", "madison", package).splitlines()
    return PGDG if any(installed in offer.split() and f" {BASE}-pgdg/" in offer for offer in offers) else DEBIAN


def add_pgdg(previews: list[str], *, is_required: bool) -> list[str]:
    """Add the repository. If it cannot be read, raise SourceError or return notes for the user.

    A preview needs the component with its number, at least for its libpq.
    """
    address, key = os.environ.get("PGDG_MIRROR") or PGDG_ADDRESS, PGDG_KEY
    if own_key := os.environ.get("PGDG_KEY"):
        key = MIRROR_KEY
        key.write_text(f"{own_key}\n")
    PGDG_LIST.write_text(f"deb [signed-by={key}] {address} {BASE}-pgdg {' '.join(['main', *previews])}\n")
    try:
        # By default apt only warns about an unreachable repository.
        run("apt-get", "update", "-q", "--error-on=any")
    except subprocess.CalledProcessError:
        without_login = re.sub(r"//[^/]*@", "//", address)
        notes = [
            f"The PostgreSQL project's repository could not be read at {without_login}.",
            "Allow access to it, or set PGDG_MIRROR and PGDG_KEY. Then build with NO_CACHE=1.",
        ]
        if is_required:
            raise SourceError(" ".join(["POSTGRESQL_SOURCE=pgdg:", *notes])) from None
        say(f"{notes[0]} Continuing with Debian's packages.")
        PGDG_LIST.unlink()
        return notes
    return []


def add_newer_debian(major: str) -> None:
    """Add Debian's testing release, and experimental if the major version is only there."""
    # Our programs need the base's Python. pg_partman needs this module, whose newer build would replace that.
    apt_install("python3-psycopg2")
    run("apt-mark", "hold", "python3")
    add_releases([TESTING], sources=False)
    if f"postgresql-{major}" not in available():
        add_releases([TESTING, EXPERIMENTAL], sources=False)
        PREFERENCES.write_text(f"Package: libpq5\nPin: release a={EXPERIMENTAL}\nPin-Priority: 990\n")


def available() -> set[str]:
    return set(read("apt-cache", "pkgnames", "postgresql-").split())


def chosen(major: str, known: set[str], *, preview: bool = False) -> list[str]:
    """Return the server package and all extension packages that the repository has."""
    server = f"postgresql-{major}"
    if server not in known:
        have = sorted(name.partition("-")[2] for name in known if re.fullmatch(r"postgresql-\d+", name))
        raise SourceError(f"MAJORS: this archive has no PostgreSQL {major}; it has {', '.join(have)}")
    desired = extensions.packages(major)
    lacking = sorted(name for name, package in desired.items() if package not in known)
    required = [desired[name] for name in lacking if name in extensions.REQUIRED and not compiles(name, major)]
    if required and not preview and int(major) >= extensions.REQUIRED_SINCE:
        raise SourceError(f"MAJORS: this archive has no {', '.join(required)}; omit {major}, or list it in PREVIEWS")
    if lacking:
        say(f"PostgreSQL {major}: no package for {', '.join(lacking)}")
    # The just-in-time compiler is in a package of its own since PostgreSQL 18.
    return [server, *(package for package in (f"{server}-jit", *desired.values()) if package in known)]


def compiles(name: str, major: str) -> bool:
    """True if ``compile_missing.py`` replaces this extension's package."""
    return int(major) in extensions.COMPILED.get(name, ())


def apt_install(*names: str) -> None:
    run("apt-get", "install", "-yq", "--no-install-recommends", "-oDpkg::Options::=--force-confold", *names)


if __name__ == "__main__":
    try:
        install(sys.argv[1], [word for word in sys.argv[2:] if word != "--preview"], preview="--preview" in sys.argv)
    except SourceError as error:
        sys.exit(str(error))
