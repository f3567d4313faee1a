"""The documents of ``-o json`` for a running cluster fit their schemas, and hold values instead of display text."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from tests.support.host.results import valid_result
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, platform
from tests.support.servers.postgresql_server import running_server
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes"), pytest.mark.xdist_group("results")]

NAME = "acid-shop"


def result(place: Platform, command: str, *words: str, code: int = 0) -> Any:
    ended = pgherd(place, command, *words, "-o", "json")
    assert ended.returncode == code, ended.stderr
    return valid_result(command, ended.stdout)


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        made.operator.start()
        Cluster(made.api, NAME).create(numberOfInstances=2)
        done(made, "wait")
        yield made


def test_changes_and_their_traces(place: Platform) -> None:
    # On Kubernetes, -A alone would also reach the clusters of other tests.
    place.api.merge(Cluster(place.api, NAME).path, {"metadata": {"labels": {"test": place.api.namespace}}})
    everywhere = ("-A", "-l", f"test={place.api.namespace}")
    change = result(place, "set", NAME, "postgresql.parameters.work_mem=9MB", "--yes", "--wait")
    assert (change["outcome"], change["rollout"]["state"]) == ("Changed", "Done")
    assert result(place, "switchover", NAME, "--dry-run")["plannedSteps"]
    switch = result(place, "switchover", NAME, "--yes")
    assert datetime.fromisoformat(switch["startedAt"]) <= datetime.fromisoformat(switch["finishedAt"])
    assert [one["phase"] for one in result(place, "reload", *everywhere, "--yes")] == ["Succeeded"]
    roles = {one["role"]: one["name"] for one in result(place, "status", NAME)["members"]}
    refused = result(place, "rebuild", NAME, roles["leader"], "--yes", code=1)
    assert (refused["phase"], bool(refused["message"])) == ("Failed", True)
    assert result(place, "failover", NAME, "--to", roles["replica"], "--dry-run", code=1)["dryRun"]
    assert result(place, "move", NAME, "--dry-run")["action"] == "Move"

    status = result(place, "status", NAME)
    version = status["version"]
    assert str(version["major"] * 10000 + version["minor"]) == Cluster(place.api, NAME).ask("SHOW server_version_num")
    assert [bool(one["image"]) for one in status["members"]] == [True, True]
    assert switch["operation"] in [one["name"] for one in status["operations"]]
    assert result(place, "history", NAME)["entries"]
    assert result(place, "why", NAME)["entries"]
    assert datetime.fromisoformat(result(place, "slow", NAME)["at"]) >= datetime.fromisoformat(status["createdAt"])
    assert [one["name"] for one in result(place, "advise", *everywhere)] == [NAME]


def test_sessions(place: Platform) -> None:
    assert result(place, "connect", NAME)["port"] == 5432
    assert result(place, "logs", NAME)
    with closing(Cluster(place.api, NAME).connect()) as connection:
        pid = connection.info.backend_pid
        connection.pgconn.send_query(b"SELECT pg_sleep(600)")
        assert pid in [
            one["pid"] for member in result(place, "sessions", NAME)["members"] for one in member["sessions"]
        ]
        for command in ("cancel", "terminate"):
            assert result(place, command, NAME, str(pid), "--yes")["pid"] == pid


def test_copies_of_the_past(place: Platform, tmp_path: Path) -> None:
    done(place, "psql", NAME, "-c", "CREATE TABLE orders AS SELECT 1 AS id")
    assert result(place, "backup", NAME, "--yes")["phase"] == "Succeeded"
    assert result(place, "backups", NAME)["backups"]
    assert result(place, "restore", NAME, "--at", "latest", "--dry-run")["manifest"]["spec"]["clone"]
    assert result(place, "clone", NAME, "--writable", "--dry-run")["manifest"]["spec"]["clone"]
    clone = result(place, "clone", NAME, "--writable")
    assert (clone["isReady"], clone["temporaryClone"]["source"]) == (True, NAME)
    done(place, "psql", NAME, "-c", "DROP TABLE orders")
    assert result(place, "recover", NAME, "--table", "orders", "--yes")["recoveredAs"] == "public.orders"
    (script := tmp_path / "migration.sql").write_text("ALTER TABLE orders ADD note text;")
    rehearsal = result(place, "rehearse", NAME, "-d", "postgres", "--on", clone["name"], "-f", str(script))
    assert rehearsal["statements"]


def test_local_files(place: Platform, tmp_path: Path) -> None:
    done(place, "psql", NAME, "-c", "CREATE DATABASE one", "-c", "CREATE DATABASE other")
    done(place, "psql", NAME, "-d", "one", "-c", "CREATE TABLE people AS SELECT 'Ann' AS name")
    file = tmp_path / "one.sql"
    assert result(place, "dump", NAME, "-d", "one", "-f", str(file))["size"] == file.stat().st_size
    assert result(place, "load", NAME, "-d", "other", "-f", str(file), "--yes")["rows"] == 1
    assert result(place, "masking", NAME, "-d", "one", code=1)["obstacles"]


def test_a_check_lists_its_obstacles(place: Platform, monkeypatch: pytest.MonkeyPatch) -> None:
    with running_server(18, {"listen_addresses": place.own_address}) as server:
        monkeypatch.setenv("PGPASSWORD", server.address().password.reveal())
        url = f"postgresql://postgres@{server.host}:{server.port}/postgres"
        for name in (NAME, "acid-new"):
            (obstacle,) = result(place, "import", name, "--from", url, "--check", code=1)["obstacles"]
            assert "has no database to move" in obstacle
    assert result(place, "export", NAME, code=1)["stage"] is None
