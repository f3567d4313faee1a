"""Stores for tests: a folder and Google Cloud Storage, and in the long tier also S3 and Azure."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive.store import Store, open_store
from tests.support.servers.postgresql_server import using_current
from tests.support.stores import object_stores
from tests.support.stores.google_storage import Storage, google_storage
from tests.support.stores.scripted_store import ScriptedStore, scripted_store
from tests.support.suite.tiers import long_cases

STORES = ("folder", "google", *long_cases("s3", "azure"))


@pytest.fixture(scope="session")
def servers() -> Iterator[object_stores.Servers]:
    """Object stores, each started when a test first asks for it."""
    with object_stores.Servers() as started:
        yield started


@pytest.fixture(scope="session")
def storage() -> Iterator[Storage]:
    """An emulated Google Cloud Storage with faults on demand."""
    with google_storage() as storage:
        yield storage


@pytest.fixture(scope="module")
def current_17() -> Iterator[None]:
    """Let PostgreSQL 17 be the current build. The pinned ones are too old for incremental backups."""
    with using_current(17):
        yield


@pytest.fixture(params=STORES)
def variables(request: pytest.FixtureRequest, tmp_path: Path) -> dict[str, str]:
    """Variables for an empty archive in a store of each kind."""
    if request.param == "folder":
        root = tmp_path / "archive"
        root.mkdir()
        return {"WALG_FILE_PREFIX": str(root)}
    if request.param == "google":
        storage: Storage = request.getfixturevalue("storage")
        return storage.variables(uuid.uuid4().hex)
    servers: object_stores.Servers = request.getfixturevalue("servers")
    return servers.variables(request.param, uuid.uuid4().hex)


@pytest.fixture
def store(variables: dict[str, str]) -> Store:
    return open_store(variables)


@pytest.fixture
def scripted(servers: object_stores.Servers) -> Iterator[tuple[ScriptedStore, dict[str, str]]]:
    """An S3 store behind a proxy that fails on demand, and the variables of an empty archive in it."""
    variables = servers.variables("s3", uuid.uuid4().hex)
    with scripted_store(variables["AWS_ENDPOINT"]) as proxy:
        yield proxy, proxy.in_front_of(variables)
