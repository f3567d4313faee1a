"""Pytest plugin that divides the test files into areas, so that a failure in a long suite repeats only one of them.

``--area`` selects an area. As a script, this file prints their names.
"""

from __future__ import annotations

from fnmatch import fnmatch
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest

TESTS = Path(__file__).parents[2]
END_TO_END = TESTS / "system/e2e"

AREAS = {
    "manual": ["system/manual/*"],
    "failover": ["pgherd_instance/patroni/*"],
    "faults": ["hack/*", "system/crash/*"],
    "etcd": ["pgherd_instance/dcs/*"],
    "backups": [
        "pgarchive/*",
        *(f"pgherd_instance/jobs/{job}/*" for job in ("backup", "copy", "dumps", "masking", "one_database", "restore")),
    ],
    "disasters": [],
    "namespaces": [],
    "grown": [],
    "interruptions": [],
    "inventory": ["system/inventory/*"],
    "upgrades": ["pgherd_instance/generations/*"],
    "upgrade-jobs": ["pgherd_instance/jobs/*upgrade/*"],
    "imports": ["pgherd_instance/jobs/transfer/*"],
    "migrations": ["*/migration/*"],
    "clients": ["pgherd_pooler/*", "system/lost_commit/*"],
    "applications": [],
    "console": ["pgherd/ui/*", "*/test_console*"],
    "diagnosis": ["pgdiagnosis/*", "pgherd_instance/sampler/*"],
    "access": ["pgherd/postgres/*"],
    "installation": ["system/chart/*"],
    "alerts": ["system/monitoring/*"],
    "sweep": [],
    "damage": ["system/random_user/test_damage.py"],
    "random-user": ["system/random_user/*"],
    "volumes": [],
    "lifecycle": [],
    "rest": ["*"],
}
"""Each area has its folder in ``tests/system/e2e``, and the files below ``tests`` that no earlier area matches."""


def area_of(file: Path) -> str:
    if file.parent.parent == END_TO_END and file.parent.name in AREAS:
        return file.parent.name
    path = file.relative_to(TESTS).as_posix()
    return next(area for area, patterns in AREAS.items() if any(fnmatch(path, pattern) for pattern in patterns))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--area", choices=list(AREAS), help="collect only the test files of this area")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    area = config.getoption("area")
    if area and collection_path.match("test_*.py") and area_of(collection_path) != area:
        return True
    return None


if __name__ == "__main__":
    print(*AREAS)  # noqa: T201
