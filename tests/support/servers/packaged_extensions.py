"""Debian's PostgreSQL 17 with one of its packaged extensions, in place of the build of ``pgherd up``."""

from __future__ import annotations

from pathlib import Path

from localkube.node import packages, previews
from tests.support.host.tools import unavailable
from tests.support.servers.postgresql_server import package_cache

MAJOR, RELEASE = 17, "trixie"


def cache_with(extension: str, folder: Path) -> Path:
    """Fill ``folder`` with links for ``PGHERD_CACHE``. ``extension`` ends the name of Debian's package."""
    if not previews.is_debian():
        unavailable(f"no {extension}: it comes from Debian's archive")
    shared, package = package_cache(), f"postgresql-{MAJOR}-{extension}"
    root, origin = shared / "extensions" / package, (package, RELEASE, f"{RELEASE}-security")
    previews.unpack(root, MAJOR, origin, packages.patchelf(shared), lambda *_: None)
    place = packages.place_of(MAJOR, folder)
    place.parent.mkdir(parents=True)
    place.symlink_to(root / f"usr/lib/postgresql/{MAJOR}")
    for original in (*shared.iterdir(), *(shared / place.parent.name).iterdir()):
        if not (link := folder / original.relative_to(shared)).exists():
            link.symlink_to(original)
    return folder
