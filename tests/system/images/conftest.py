from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.pgherd_instance.api_server import ApiServer, localkube
from tests.support.host.scratch import disk_folder
from tests.system.images.containers import missing, mounted, outdated

NAMED = os.environ.get("PGHERD_TEST_IMAGES", "").split()
"""The images of a release, whose tests must not be skipped."""
IMAGES = NAMED or ["postgres", "postgres-debian", "operator", "pooler"]


@contextlib.contextmanager
def current(name: str) -> Iterator[Path]:
    """Return the image's root file system. Skip the test if it is missing or outdated."""
    unusable = pytest.fail if NAMED else pytest.skip
    if reason := missing(name):
        unusable(reason)
    with mounted(name) as root:
        if reason := outdated(root, name):
            unusable(reason)
        yield root


@pytest.fixture(scope="module", params=[name for name in IMAGES if name.startswith("postgres")])
def postgres_image(request: pytest.FixtureRequest) -> str:
    """Each source of PostgreSQL that can be had without an archive of others."""
    return str(request.param)


@pytest.fixture(scope="module")
def postgres_root(postgres_image: str) -> Iterator[Path]:
    with current(postgres_image) as root:
        yield root


@pytest.fixture(scope="module")
def operator_root() -> Iterator[Path]:
    with current("operator") as root:
        yield root


@pytest.fixture(scope="module")
def pooler_root() -> Iterator[Path]:
    with current("pooler") as root:
        yield root


@pytest.fixture(scope="module", params=IMAGES)
def image(request: pytest.FixtureRequest) -> Iterator[tuple[str, Path]]:
    """Each image: its name, and its root file system."""
    with current(request.param) as root:
        yield request.param, root


@pytest.fixture(scope="module")
def api() -> Iterator[ApiServer]:
    """The API server for Patroni's state."""
    folder = disk_folder("pgi-image-")
    folder.chmod(0o755)
    try:
        with localkube(folder) as api:
            api.kubeconfig.chmod(0o644)
            yield api
    finally:
        shutil.rmtree(folder)
