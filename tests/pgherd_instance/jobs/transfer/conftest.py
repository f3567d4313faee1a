"""Servers that the tests of a file share. ``$SOURCE_MAJOR`` selects another version for the managed one."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.pgherd_instance.jobs.transfer.servers import cluster, managed
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import Server


@pytest.fixture(scope="module")
def service() -> Iterator[Server]:
    with managed(int(os.environ.get("SOURCE_MAJOR", "17"))) as server:
        yield server


@pytest.fixture(scope="module")
def local() -> Iterator[Server]:
    with cluster(max_logical_replication_workers="8", max_worker_processes="12") as server:
        yield server


@pytest.fixture
def directory() -> Iterator[Path]:
    """A folder that the servers can read."""
    folder = scratch_folder("pgherd-transfer-")
    folder.chmod(0o755)
    yield folder
    shutil.rmtree(folder)
