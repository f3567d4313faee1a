"""A store that is slow, fails, breaks off or is full."""

from __future__ import annotations

import os
import resource
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive.errors import Unavailable
from pgarchive.store import Store, open_store
from tests.support.stores.google_storage import Faults, Storage

CONTENT = os.urandom(3 << 20)


@pytest.fixture
def faulty(storage: Storage) -> Iterator[tuple[Storage, Store]]:
    storage.objects.clear()
    yield storage, open_store(storage.variables("path"))
    storage.faults = Faults()


@pytest.mark.parametrize("faults", [Faults(errors=3), Faults(delay=0.3), Faults(cut=2)], ids=["500", "slow", "cut"])
def test_transient_faults_are_retried(faulty: tuple[Storage, Store], faults: Faults) -> None:
    storage, store = faulty
    store.create("one", [CONTENT])
    storage.faults = faults
    assert b"".join(store.read("one")) == CONTENT
    store.create("two", [CONTENT])
    assert storage.objects["path/two"] == CONTENT
    assert faults.errors == faults.cut == 0


def test_retries_end_if_a_store_keeps_failing(faulty: tuple[Storage, Store]) -> None:
    storage, _ = faulty
    store = open_store(storage.variables("path"), patience=1)
    storage.faults = Faults(errors=10**6)
    with pytest.raises(Unavailable, match="500"):
        store.create("one", [CONTENT])
    assert storage.objects == {}


def test_a_full_folder_keeps_no_partial_object(tmp_path: Path) -> None:
    """A file size limit of one megabyte simulates a full disk."""
    store = open_store({"WALG_FILE_PREFIX": str(tmp_path)})
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1]))
    try:
        with pytest.raises(Unavailable, match="File too large"):
            store.create("one", [CONTENT])
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert list(store.tree("")) == []
    assert list((tmp_path / ".incoming").iterdir()) == []
