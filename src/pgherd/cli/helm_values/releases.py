"""The releases of the Zalando operator, and the defaults in which they differ (spec api 6)."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.cli.helm_values.values import DEFAULTS

Version = tuple[int, ...]
"""One to three numbers. A range such as ``1.15.x`` has only those that it fixes."""

_CURRENT, _FORMER = "ghcr.io/zalando", "registry.opensource.zalan.do/acid"
_BACKUP, _FORMER_BACKUP = f"{_CURRENT}/postgres-operator/logical-backup", f"{_FORMER}/logical-backup"
_POOLER, _FORMER_POOLER = f"{_CURRENT}/postgres-operator/pgbouncer", f"{_FORMER}/pgbouncer"
_RESOURCES = {
    **{f"postgres_pod_resources.{key}": value for key, value in DEFAULTS["configPostgresPodResources"].items()},
    **{
        f"connection_pooler.{key}": value
        for key, value in DEFAULTS["configConnectionPooler"].items()
        if key.startswith("connection_pooler_default_")
    },
}


@dataclass(frozen=True)
class Release:
    """``majors`` are the minimal and the target version of PostgreSQL.

    Without ``has_known_images``, those of databases and backups are inferred from the previous release.
    """

    version: Version
    spilo: str
    pooler: str
    backup: str
    majors: tuple[int, int]
    has_known_images: bool = True

    def __str__(self) -> str:
        return dotted(self.version)

    @property
    def defaults(self) -> Mapping[str, Any]:
        """Option path → the value that this release uses if the configuration has none."""
        values: dict[str, Any] = {
            "docker_image": f"{_CURRENT}/{self.spilo}",
            "kubernetes_use_configmaps": self.version >= (2,),
            "major_version_upgrade.major_version_upgrade_mode": "manual" if self.version >= (1, 13) else "off",
            "major_version_upgrade.minimal_major_version": str(self.majors[0]),
            "major_version_upgrade.target_major_version": str(self.majors[1]),
            "logical_backup.logical_backup_docker_image": self.backup,
            "connection_pooler.connection_pooler_image": self.pooler,
        }
        if self.version < (2,):
            values["users.password_rotation_user_retention"] = 180
        if self.version < (1, 13):
            values["aws_or_gcp.additional_secret_mount_path"] = "/meta/credentials"
        if self.version < (1, 11):
            values |= _RESOURCES
        return values


RELEASES = (
    Release((1, 10, 1), "spilo-15:3.0-p1", f"{_FORMER_POOLER}:master-27", f"{_FORMER_BACKUP}:v1.10.1", (11, 15)),
    Release((1, 11, 0), "spilo-16:3.2-p2", f"{_FORMER_POOLER}:master-32", f"{_FORMER_BACKUP}:v1.11.0", (12, 16)),
    Release((1, 12, 2), "spilo-16:3.2-p3", f"{_FORMER_POOLER}:master-32", f"{_BACKUP}:v1.12.2", (12, 16)),
    Release((1, 13, 0), "spilo-16:3.3-p1", f"{_FORMER_POOLER}:master-32", f"{_BACKUP}:v1.13.0", (12, 16)),
    Release((1, 14, 0), "spilo-17:4.0-p2", f"{_FORMER_POOLER}:master-32", f"{_BACKUP}:v1.13.0", (13, 17)),
    Release((1, 15, 1), "spilo-17:4.0-p3", f"{_FORMER_POOLER}:master-32", f"{_BACKUP}:v1.15.1", (13, 17)),
    Release((2, 0, 1), "spilo-18:4.1-p2", f"{_POOLER}:v2.0.1", f"{_BACKUP}:v2.0.1", (14, 18)),
    Release((2, 0, 2), "spilo-18:4.1-p2", f"{_POOLER}:v2.0.2", f"{_BACKUP}:v2.0.2", (14, 18), has_known_images=False),
    Release((2, 0, 3), "spilo-18:4.1-p2", f"{_POOLER}:v2.0.3", f"{_BACKUP}:v2.0.3", (14, 18), has_known_images=False),
)
ASSUMED = next(release for release in RELEASES if release.version == (2, 0, 1))
"""Used if nothing names a release. Its defaults are also those of pgherd's operator."""


def dotted(version: Version) -> str:
    """Return the version as text, such as ``1.15.1``."""
    return ".".join(map(str, version))


def version_of(text: object) -> Version:
    """Read a tag, a chart's version or a range. The result is empty for ``latest``, ``*`` or ``>=1.10``."""
    found = re.fullmatch(r"([~^=]?) *v?(\d{1,3}(?:\.\d{1,3}){0,2})(?:(?:\.[xX*])+|[-+]\S*)?", str(text).strip())
    if found is None:
        return ()
    fixed = {"^": 1, "~": 2}.get(found[1], 3)
    return tuple(map(int, found[2].split(".")))[:fixed]


def nearest_release(version: Version) -> Release:
    """Return the newest release that a range allows. For an unknown version, return the next or the last one."""
    allowed = [release for release in RELEASES if release.version[: len(version)] == version]
    later = [release for release in RELEASES if release.version > version and release.version[0] == version[0]]
    earlier = [release for release in RELEASES if release.version < version]
    return (allowed[-1:] or later or earlier[-1:] or RELEASES)[0]
