"""The commands that need running pods, as a user with the role ``edit`` in one namespace.

All tests share one cluster, and run in order. The archive's credentials are in a ConfigMap that the user may not read.
:mod:`tests.pgherd.cli.test_namespace_user` has the other commands, and checks that none is missing.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from itertools import takewhile
from pathlib import Path
from typing import Any

import psycopg
import pytest
import yaml
from psycopg.pq import DiagnosticField

from pgjobs.server_versions import ServerVersion
from tests.support.permissions.namespace_user import OTHER_NAMES, People, covers, people
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers

pytestmark = [pytest.mark.cluster, pytest.mark.needs("nodes"), pytest.mark.xdist_group("e2e-namespace-user")]

NAME = "acid-team"


@dataclass
class Team:
    people: People
    cluster: Cluster

    def members(self) -> list[dict[str, Any]]:
        members: list[dict[str, Any]] = self.people.user.run("status", NAME, "-o", "json").data["members"]
        return members

    def member(self, role: str) -> str:
        return next(str(member["name"]) for member in self.members() if member["role"] == role)

    def connect(self, name: str = NAME) -> psycopg.Connection[Any]:
        password = self.people.user.run("password", name).out.strip()
        address = Cluster(self.cluster.api, name).service_address()
        return eventually(
            lambda: psycopg.connect(
                host=address, user="postgres", password=password, autocommit=True, connect_timeout=5
            ),
            f"{name} accepts clients",
        )

    def wait(self) -> None:
        def is_healthy() -> bool:
            return self.cluster.settled() and {one["state"] for one in self.members()} == {"running", "streaming"}

        eventually(is_healthy, "both members are healthy")


@pytest.fixture(scope="module")
def team(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
    with platform({"kubernetes": OTHER_NAMES}) as made, Servers(made.own_address) as servers:
        variables = {"AWS_ENDPOINT": servers.variables("s3", "")["AWS_ENDPOINT"], "WAL_S3_BUCKET": BUCKET, **S3_KEYS}
        elsewhere, name = "/api/v1/namespaces/default/configmaps", made.api.namespace
        made.api.call("POST", elsewhere, {"metadata": {"name": name}, "data": variables})
        made.settings(kubernetes={"pod_environment_configmap": f"default/{name}"})
        made.operator.start()
        try:
            with people(made.api, made.kubeconfig, tmp_path_factory.mktemp("people"), aggregates=True) as both:
                memory = {"requests": {"memory": "300Mi"}, "limits": {"memory": "500Mi"}}
                shared = Team(both, Cluster(made.api, NAME).create(postgresql={"version": "17"}, resources=memory))
                shared.wait()
                yield shared
        finally:
            made.api.call("DELETE", f"{elsewhere}/{name}")


@covers("plan", "set", "delete", "upgrade")
def test_the_forecast_is_the_administrators(team: Team, tmp_path: Path) -> None:
    (tmp_path / "same.yaml").write_text(yaml.safe_dump(team.cluster.resource))
    unchanged = team.people.same_plan("-f", str(tmp_path / "same.yaml"))
    assert (unchanged["steps"], unchanged["heldBack"], unchanged["notSeen"]) == ([], [], [])
    assert "resize" in team.people.same("set", NAME, "resources.limits.memory=600Mi", "--dry-run").out
    assert f"Secret/{NAME}-postgres-login" in team.people.same("delete", NAME, "--dry-run").out
    upgrade = team.people.same("set", NAME, "postgresql.version=18", "--dry-run").text
    assert ("upgrade" in upgrade, "needs the kind" in upgrade) == (True, False)
    assert "not seen" not in team.people.user.run("upgrade", NAME, "--to", "18", "--check").err


@covers("rehearse", "migrate")
def test_a_migration_is_rehearsed_and_run(team: Team, tmp_path: Path) -> None:
    (tmp_path / "change.sql").write_text("CREATE TABLE migrated (id int)")
    words = (NAME, "--dbname", "foo", "-f", str(tmp_path / "change.sql"))
    with_begin_and_commit = "3 statements: 0 stalls, 0 prolongs, 0 brief, 0 unknown, 3 harmless"
    assert with_begin_and_commit in team.people.user.spawn("rehearse", *words).out
    assert "migrated in 1 attempt" in team.people.user.spawn("migrate", *words).err


@covers("dump", "load", "masking")
def test_a_file_is_loaded_and_dumped(team: Team, tmp_path: Path) -> None:
    rows = "".join(f"{number}\n" for number in range(100_000))
    file = tmp_path / "numbers.sql"
    file.write_text(f"CREATE TABLE numbers (n int);\nCOPY numbers FROM stdin;\n{rows}\\.\n")
    loaded = team.people.user.spawn("load", NAME, "-d", "foo", "-f", str(file))
    assert "1 table with 100,000 rows" in loaded.out
    with team.connect() as session:
        version = ServerVersion.from_number(session.info.server_version)
    assert ("lacks the fixes" in loaded.err) == version.is_outdated
    dumped = team.people.user.spawn("dump", NAME, "-d", "foo").out
    assert (rows in dumped, "metric_helpers" in dumped) == (True, False)
    assert '{"n": keep}' in team.people.user.spawn("masking", NAME, "-d", "foo", code=1).out
    team.people.user.spawn("psql", NAME, "foo", "-c", "DROP OWNED BY pgherd_owner_foo; DROP ROLE pgherd_owner_foo")


@covers("logs", "psql", "connect", "pg logs", "pg connect", "slow", "advise", "sessions", "cancel", "terminate")
def test_sessions_and_logs(team: Team) -> None:
    user = team.people.user
    assert user.run("logs", NAME, "--tail", "5").out
    with user.running("pg", "logs", "-c", NAME, "--master") as following:
        assert following.stdout is not None
        assert following.stdout.readline()
    assert "42" in user.spawn("psql", NAME, "-c", "SELECT 6 * 7").out
    user.spawn("pg", "connect", "-c", NAME, "--master", "--psql", "--user", "postgres")
    with user.running("connect", NAME, "-U", "postgres", "-o", "json") as connecting:
        assert connecting.stdout is not None
        settings = json.loads("".join(takewhile(lambda line: line != "}\n", connecting.stdout)) + "}")
    assert f"{NAME}-postgres-login" in json.dumps(settings)
    with team.connect() as session:
        session.execute("ALTER ROLE postgres SET log_min_duration_statement = 0")
        for command in ("slow", "advise"):
            assert "forbidden" not in user.run(command, NAME).text
        user.spawn("psql", NAME, "-c", "ALTER ROLE postgres RESET log_min_duration_statement")
        logged = eventually(lambda: "RESET log_min" in (log := user.run("logs", NAME).out) and log, "it is logged")
        assert "autovacuum_freeze_max_age" not in logged, "pgherd's own queries are no slow statements"
        pid = str(session.info.backend_pid)
        session.pgconn.send_query(b"SELECT pg_sleep(600)")
        assert pid in user.run("sessions", NAME).out.split()
        sent = user.run("cancel", NAME, pid, "--yes", "-o", "json").data
        assert (sent["author"].startswith("system:serviceaccount:"), sent["notRecorded"]) == (True, "")
        assert [result.error_field(DiagnosticField.SQLSTATE) for result in iter(session.pgconn.get_result, None)] == [
            b"57014"
        ]
        user.run("terminate", NAME, pid, "--yes")
        with pytest.raises(psycopg.OperationalError):
            session.execute("SELECT pg_sleep(60)")


@covers("switchover", "failover", "restart", "reload", "rebuild", "pause", "resume", "rotate", "move")
def test_operations(team: Team) -> None:
    user, replica = team.people.user, team.member("replica")
    for words in (("restart", NAME), ("rebuild", NAME, replica), ("move", NAME)):
        assert "forbidden" not in team.people.same(*words, "--dry-run").text
    assert "forbidden" not in team.people.same("failover", NAME, "--to", replica, "--dry-run", code=1).text
    password = user.run("password", NAME, "-U", "foo_user").out
    for words in (("reload", NAME), ("restart", NAME, replica), ("pause", NAME), ("resume", NAME)):
        assert "not seen" not in user.run(*words, "--yes").err
    user.run("rotate", NAME, "foo_user", "--yes")
    assert user.run("password", NAME, "-U", "foo_user").out != password
    team.wait()
    user.run("switchover", NAME, "--yes")
    team.wait()
    assert team.member("leader") == replica


@covers("backup", "backups", "clone", "recover", "restore")
def test_recovery(team: Team) -> None:
    user, same = team.people.user, team.people.same
    user.run("backup", NAME, "--yes")
    with team.connect() as session:
        session.execute("CREATE TABLE customer AS SELECT generate_series(1, 100) AS number")
        ((now,),) = session.execute("SELECT clock_timestamp()")
        at = (now + timedelta(seconds=1)).isoformat()
        session.execute("SELECT pg_sleep_until(%s::timestamptz + '1 s')", (at,))
        session.execute("DROP TABLE customer")
    backups = user.run("backups", NAME).out
    assert "any point in time from" in backups
    user.run("clone", NAME, "--at", at, "--yes")
    assert "forbidden" not in same("recover", NAME, "--table", "customer", "--dry-run").text
    user.run("recover", NAME, "--table", "customer", "--yes")
    with team.connect() as session:
        assert session.execute("SELECT count(*) FROM customer").fetchone() == (100,)
    user.run("delete", f"{NAME}-look", "--yes", "--no-wait")
    assert "clone:" in user.run("clone", NAME, "--at", at, "--as", "acid-other", "--dry-run").out
    assert "clone:" in same("restore", NAME, "--at", at, "--dry-run").out
    assert "no archives of deleted" in user.run("backups", "--deleted").out, "a new pod has the withheld credentials"


@covers("promote", "demote", "import", "export")
def test_a_second_cluster(team: Team, monkeypatch: pytest.MonkeyPatch) -> None:
    user, standby = team.people.user, Cluster(team.cluster.api, "acid-standby")
    standby.create(numberOfInstances=1, postgresql={"version": "17"}, standby={"standby_host": NAME})
    eventually(standby.settled, "the standby runs")
    assert team.people.same_plan(standby.name)["notSeen"] == []
    for host, is_readable in ((team.cluster.service_address(), True), ("acid-far.default", False), ("10.9.9.9", False)):
        planned = user.run("set", standby.name, f"standby.standby_host={host}", "--dry-run").text
        assert (f"the source {host}: " not in planned) == is_readable, planned
    assert "accepts writes" in user.run("promote", standby.name, "--force", "--yes").text
    monkeypatch.setenv("PGPASSWORD", user.run("password", standby.name).out.strip())
    url = f"postgresql://postgres@{standby.service_address()}:5432"
    for words in (("import", NAME, "--from", url), ("export", NAME, "--to", url)):
        assert "wal_level" in user.run(*words, "--check", code=1).text
    assert f"follows {standby.name}" in user.run("demote", NAME, "--follow", standby.name, "--force", "--yes").text
