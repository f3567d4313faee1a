"""A clone that names only a cluster does not restore the archive of another namespace."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgarchive.ownership import record
from pgarchive.store import open_store
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import parse
from pgherd_instance.jobs.copy.clone_source import refuse_other_namespace
from pgherd_instance.system.errors import ConfigurationError
from tests.pgherd_instance.environments import common


def test_a_clone_of_another_namespace_needs_the_path(tmp_path: Path) -> None:
    place = tmp_path / "spilo/acid-shop/wal"
    place.mkdir(parents=True)
    by_name = {"CLONE_SCOPE": "acid-shop", "CLONE_WAL_S3_BUCKET": "on-this-machine", "PGHERD_BUCKETS": str(tmp_path)}

    def clone(namespace: str, **more: str) -> None:
        environment = parse({**common("acid-copy", namespace, "10.0.0.1", "18"), **by_name, **more})
        refuse_other_namespace(wal_environment.variables(environment, wal_environment.CLONE, "18"))

    clone("staging")
    record.claim(open_store({"WALG_FILE_PREFIX": str(place)}), record.Cluster("prod", "acid-shop"))
    with pytest.raises(ConfigurationError, match=f"prod/acid-shop.*CLONE_WALG_FILE_PREFIX in spec.env to {place}"):
        clone("staging")
    clone("staging", CLONE_WALG_FILE_PREFIX=str(place))
    clone("prod")
