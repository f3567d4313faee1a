"""PostgreSQL before its final release, from Debian's experimental packages. Needs Debian, but no root.

The packages need a newer C library than a stable system has. They are unpacked with all their libraries, and each
program is pointed to those. Debian's signature is checked, but no version is pinned: the archive keeps only the newest.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

from localkube.node.installation import PackageError, Progress, install_once, run

MAJORS = (19,)
KEYS = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
TESTING = "forky"
KEPT = ("usr/lib/*-linux-gnu", "usr/lib/postgresql", "usr/share/postgresql")


def place_of(major: int, cache: Path) -> Path:
    """Return the installation folder of a major version, which may not exist yet."""
    return _root(major, cache) / f"usr/lib/postgresql/{major}"


def install(major: int, cache: Path, patchelf: str, progress: Progress) -> None:
    """Download the major version unless the cache has it. Blocks.

    :raises PackageError: this system is not Debian, or the download failed.
    """
    if not is_debian():
        raise PackageError(f"PostgreSQL {major} is a preview from Debian's archive. It runs only on Debian.")
    unpack(_root(major, cache), major, (f"postgresql-{major}", TESTING, "experimental"), patchelf, progress)


def is_debian() -> bool:
    return bool(shutil.which("apt-get")) and KEYS.exists()


def unpack(root: Path, major: int, origin: Sequence[str], patchelf: str, progress: Progress) -> None:
    """Fill ``root``, unless it exists, with a package that is or needs the server. Raises PackageError.

    ``origin`` is the package, followed by the Debian releases that have it and its dependencies.
    """
    what = f"PostgreSQL {major}"

    def fill(tree: Path) -> None:
        progress(f"{what}: downloading", 0.05)
        packages = download(tree.parent / "apt", *origin)
        progress(f"{what}: unpacking", 0.7)
        everything = tree.parent / "everything"
        for package in packages:
            run("dpkg-deb", "-x", str(package), str(everything))
        # Before Debian 13, packages put some libraries outside /usr.
        for library in list(everything.glob("lib/*-linux-gnu/*.so*")):
            library.rename(everything / "usr" / library.relative_to(everything))
        for folder in [found for pattern in KEPT for found in everything.glob(pattern)]:
            target = tree / folder.relative_to(everything)
            target.parent.mkdir(parents=True, exist_ok=True)
            folder.rename(target)
        (loader,) = (root / found.relative_to(tree) for found in tree.glob("usr/lib/*/ld-linux-*.so.*"))
        for program in (tree / f"usr/lib/postgresql/{major}/bin").iterdir():
            # Unlike RUNPATH, RPATH also applies to the libraries that a program loads later.
            run(patchelf, "--force-rpath", "--set-rpath", str(loader.parent), str(program))
            run(patchelf, "--set-interpreter", str(loader), str(program))

    install_once(root, fill)


def _root(major: int, cache: Path) -> Path:
    return cache / "postgresql" / f"{major}-preview"


def mirror(release: str) -> str:
    """Return this system's mirror of the archive that has the release."""
    archive = "debian-security" if release.endswith("-security") else "debian"
    sources = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)").split()
    mirror = next((source for source in sources if source.endswith(f"/{archive}/")), None)
    if mirror is None:
        raise PackageError(f"apt has no source that ends in /{archive}. Add that archive to /etc/apt/sources.list.")
    return mirror


def download(state: Path, package: str, *releases: str) -> list[Path]:
    """Return the package and its dependencies. The system's own package lists stay untouched."""
    for folder in ("lists/partial", "archives/partial"):
        (state / folder).mkdir(parents=True)
    (state / "status").touch()
    # The lists of these releases expire after a week, and a mirror may be older than that.
    source = f"deb [signed-by={KEYS} check-valid-until=no target=Packages]"
    lines = [f"{source} {mirror(release)} {release} main\n" for release in releases]
    (state / "sources.list").write_text("".join(lines))
    (state / "preferences").write_text("Package: libpq5\nPin: release a=experimental\nPin-Priority: 990\n")
    settings = {
        "Dir::Etc::preferences": state / "preferences",
        "Dir::Etc::sourcelist": state / "sources.list",
        "Dir::Etc::sourceparts": "-",
        "Dir::State": state,
        "Dir::State::status": state / "status",
        "Dir::Cache": state,
        # Container images turn this file off, so that each command parses the lists again.
        "Dir::Cache::pkgcache": "pkgcache.bin",
        "Debug::NoLocking": "true",
    }
    options = [f"-o{name}={value}" for name, value in settings.items()]
    run("apt-get", "update", "--error-on=any", "-qq", *options)
    run("apt-get", "install", package, "--download-only", "--no-install-recommends", "-qq", *options)
    return sorted(state.glob("archives/*.deb"))
