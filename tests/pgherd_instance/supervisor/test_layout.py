from __future__ import annotations

from pathlib import Path

import pytest

from pgherd_instance.config.defaults import EXTENSIONS
from pgherd_instance.config.environment import parse
from pgherd_instance.supervisor.contract_files import write_archives, write_scripts
from tests.pgherd_instance.environments import A


def test_after_create_scripts_are_where_pgextwlist_expects_them(tmp_path: Path) -> None:
    write_scripts(tmp_path)
    scripts = {path.parent.name for path in tmp_path.glob("*/after-create.sql")}
    assert scripts == {"pgq", "postgres_fdw", "pg_partman"}
    assert scripts <= set(EXTENSIONS), "only what an owner may create has a script that ever runs"


@pytest.mark.parametrize(
    ("given", "programs"),
    [
        ({}, set()),
        ({"WALG_SSH_PREFIX": "ssh://host/path"}, {"PGHERD_WAL_ENVIRONMENT"}),
        ({"WALG_S3_PREFIX": "s3://bucket"}, {"PGHERD_WAL_ENVIRONMENT", "PGHERD_ARCHIVER_SOCKET"}),
    ],
    ids=["none", "not supported", "usable"],
)
def test_an_archive_that_cannot_be_used_is_reported(given: dict[str, str], programs: set[str], tmp_path: Path) -> None:
    """The program for base backups opens it, and writes the reason into the status."""
    environment = parse({**A, **given, "RW_DIR": str(tmp_path)})
    assert write_archives(environment, "/usr/lib/postgresql/18/bin").keys() == programs
