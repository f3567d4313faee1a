"""Extensions that the pod created are dropped for a version that lacks them, unless they are in use."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgherd_instance.jobs.bootstrap import own_extensions, post_init
from pgherd_instance.postgres import obstacles
from tests.pgherd_instance.queries import PEOPLE, conninfo, rows
from tests.support.servers.postgresql_server import running_server

pytestmark = pytest.mark.system

INSTALLED = "SELECT extname FROM pg_extension WHERE extname IN ('pg_stat_statements', 'file_fdw', 'amcheck') ORDER BY 1"


def test_only_unused_extensions_of_the_pod_are_dropped(tmp_path: Path) -> None:
    """An empty folder represents a version without extensions."""
    (tmp_path / "plpgsql.control").touch()
    with running_server(18, {"shared_preload_libraries": "pg_stat_statements"}) as server:
        rows(server, "CREATE DATABASE used")
        rows(server, "CREATE EXTENSION amcheck")
        assert not own_extensions.drop(conninfo(server), tmp_path)
        rows(server, "CREATE EXTENSION pg_stat_statements")
        rows(server, "CREATE EXTENSION pg_stat_statements", "used")
        rows(server, "CREATE VIEW slow AS SELECT query FROM pg_stat_statements", "used")
        assert own_extensions.drop(conninfo(server), tmp_path)
        assert rows(server, INSTALLED) == [("amcheck",)]
        assert rows(server, INSTALLED, "used") == [("pg_stat_statements",)]
        left = [found.problem for found in obstacles.find(conninfo(server), "19", tmp_path)]
        assert left == [
            "the extension amcheck of database postgres is not installed for PostgreSQL 19",
            "the extension pg_stat_statements of database used is not installed for PostgreSQL 19",
        ]
        post_init.run(PEOPLE, conninfo(server))
        assert rows(server, INSTALLED) == [("amcheck",), ("file_fdw",), ("pg_stat_statements",)]
