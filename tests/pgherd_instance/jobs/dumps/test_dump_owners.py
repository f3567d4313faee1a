"""Two clusters that dump to one path neither overwrite, expire nor restore each other's dumps."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from pgarchive.ownership.record import Cluster
from pgarchive.store import Store, open_store
from pgherd_instance.jobs.dumps import dump_files, dump_store
from pgherd_instance.jobs.dumps.dump_owners import Dumps, reserved
from pgherd_instance.system.errors import InstanceError

PROD, STAGING = Cluster("prod", "acid-shop"), Cluster("staging", "acid-shop")


@pytest.fixture
def store(tmp_path: Path) -> Store:
    return open_store({"WALG_FILE_PREFIX": str(tmp_path)})


def dump(store: Store, days_ago: int, owner: Cluster | None) -> int:
    timestamp = int(time.time()) - days_ago * 86400
    dump_files.describe(store, timestamp, "host", [dump_files.StoredFile(f"{timestamp}.sql.gz", 0, "")], owner)
    return timestamp


def test_each_cluster_expires_and_restores_its_own_dumps(store: Store) -> None:
    dump(store, 90, None)
    old, newest = dump(store, 9, PROD), dump(store, 8, PROD)
    with pytest.raises(InstanceError, match=rf"{newest} \(prod/acid-shop\)"):
        Dumps.read(store, STAGING).latest()
    dump(store, 0, STAGING)
    assert Dumps.read(store, STAGING).outdated("1 day") == []
    assert (Dumps.read(store, PROD).outdated("1 day"), Dumps.read(store, PROD).latest()) == ([old], newest)


def test_dumps_without_a_cluster_expire_if_no_other_cluster_can_have_written_them(store: Store) -> None:
    ancient, _ = dump(store, 90, None), dump(store, 0, PROD)
    assert Dumps.read(store, PROD).outdated("1 day") == [ancient]
    recent = dump(store, 5, None)
    assert Dumps.read(store, PROD).outdated("1 day") == []
    assert Dumps.read(store, Cluster("prod", "acid-shop", "a-uid")).outdated("1 day") == [ancient, recent]


def test_jobs_that_start_in_one_second_get_different_names(store: Store) -> None:
    finished = dump(store, 0, PROD)
    with reserved(store, PROD, finished) as one, reserved(store, STAGING, finished) as other:
        assert len({finished, one, other}) == 3
    assert dump_store.timestamps(store) == [finished]
