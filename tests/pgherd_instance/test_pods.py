"""Real pods: PostgreSQL, Patroni and this runtime as processes, the cluster's state in a Kubernetes API."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd.facts.secret import Secret
from pgherd.patroni.login import api_password
from tests.pgherd_instance.members import patroni_process, role_label, two_members
from tests.pgherd_instance.pods import DCS, PATIENCE, Pod, Pods, reap, wait

pytestmark = pytest.mark.cluster

OBJECTS = """
SELECT string_agg(rolname, ',' ORDER BY rolname) FROM pg_roles WHERE rolname !~ '^pg_';
SELECT string_agg(nspname, ',' ORDER BY nspname) FROM pg_namespace WHERE nspname ~ '_management|_helpers';
SELECT string_agg(extname, ',' ORDER BY extname) FROM pg_extension;
SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname = 'postgres';
SHOW data_checksums;
SELECT count(*) FROM information_schema.foreign_tables;
SELECT message FROM postgres_log WHERE message LIKE 'ending log output%' LIMIT 1;
"""
EXPECTED = """\
admin,cron_admin,postgres,robot_zmon,standby,zalandos
metric_helpers,user_management
file_fdw,pg_stat_statements,plpgsql
UTF8
on
8
ending log output to stderr"""


def schema(pod: Pod) -> list[str]:
    """Dump all roles, databases and their objects, without the dump's random markers."""
    dump = pod.run("pg_dumpall", "--schema-only", "--no-role-passwords")
    return [line for line in dump.splitlines() if not line.startswith(("--", "\\restrict", "\\unrestrict"))]


@pytest.mark.long  # tests/pgherd/patroni runs Patroni on a real API server
@pytest.mark.parametrize("mode", ["configmaps", "endpoints"])
@pytest.mark.parametrize("api", ["kube_apiserver"], indirect=True)
def test_a_real_api_server(pods: Pods, mode: str) -> None:
    variables = {"KUBERNETES_USE_CONFIGMAPS": "true"} if mode == "configmaps" else {}
    check_kubernetes(pods, *two_members(pods, f"real{mode}", 18, **variables), mode)


@pytest.mark.parametrize(
    ("major", "mode"),
    [(12, "configmaps"), pytest.param(14, "configmaps", marks=pytest.mark.long), (18, "endpoints")],
)
def test_the_life_of_a_cluster(pods: Pods, major: int, mode: str) -> None:
    scope = f"life{major}"
    variables = {"KUBERNETES_USE_CONFIGMAPS": "true"} if mode == "configmaps" else {}
    primary, replica = two_members(pods, scope, major, **variables)

    # The results of bootstrap and post-init.
    assert primary.sql(*filter(None, OBJECTS.strip().splitlines())) == EXPECTED
    config = wait("the configuration", lambda: primary.patroni("config"), primary)
    assert config["postgresql"]["parameters"]["max_connections"] == 100
    assert primary.sql("SHOW shared_buffers") == "32MB"
    assert primary.sql("SHOW wal_sender_timeout") == "20s"
    assert "pending_restart" not in primary.patroni()
    before = schema(primary)
    primary.run(str(primary.root / "scripts/post_init.sh"), "zalandos", _conninfo(primary))
    assert schema(primary) == before
    check_user_management(primary)
    check_metrics(primary)
    check_steering(primary)

    check_kubernetes(pods, primary, replica, mode)

    # A replica that stops cleanly leaves no processes, and catches up after its restart.
    replica.signal(signal.SIGTERM)
    assert replica.ended() == 0
    assert replica.processes() == set()
    primary.sql("CREATE TABLE kept (id int)", "INSERT INTO kept VALUES (1)")
    replica.start()
    wait("the replica is back", replica.is_streaming, replica)
    wait("the row is there", lambda: replica.sql("SELECT id FROM kept") == "1", replica)

    # A primary that stops cleanly hands over at once; the new one gets its statistics and objects by the callback.
    primary.sql("DROP FUNCTION metric_helpers.get_nearly_exhausted_sequences CASCADE")
    primary.signal(signal.SIGTERM)
    assert primary.ended() == 0
    assert primary.processes() == set()
    wait("the replica leads", replica.is_primary, replica)
    wait("the label", lambda: role_label(pods, replica) == "master")
    exhausted = "SELECT count(*) FROM metric_helpers.nearly_exhausted_sequences"
    wait("post-init after promotion", lambda: replica.sql(exhausted) == "0", replica)
    wait(
        "statistics",
        lambda: replica.sql("SELECT last_analyze IS NOT NULL FROM pg_stat_user_tables WHERE relname = 'kept'") == "t",
        replica,
    )
    primary.start()
    wait("the old primary follows", primary.is_streaming, primary)


def check_kubernetes(pods: Pods, primary: Pod, replica: Pod, mode: str) -> None:
    """Patroni's state is in the API, and tools in the pod find it without arguments."""
    wait("role labels", lambda: (role_label(pods, primary), role_label(pods, replica)) == ("master", "replica"))
    scope = primary.name.rpartition("-")[0]
    leader = pods.api.call("GET", f"endpoints/{scope}" if mode == "endpoints" else f"configmaps/{scope}-leader")
    assert leader["metadata"]["annotations"]["leader"] == primary.name
    if mode == "endpoints":
        assert leader["subsets"][0]["addresses"][0]["ip"] == primary.variables["POD_IP"]
    members = json.loads(primary.run("patronictl", "list", "-f", "json"))
    assert {row["Member"]: row["Role"] for row in members} == {primary.name: "Leader", replica.name: "Replica"}


def check_steering(pod: Pod) -> None:
    """Check that only patronictl, or callers with the password derived from the superuser's, can control Patroni."""
    password = api_password(Secret(pod.variables["PGPASSWORD_SUPERUSER"])).reveal()
    for method, path in (
        ("POST", "/restart"),
        ("POST", "/switchover"),
        ("PATCH", "/config"),
        ("POST", "/reinitialize"),
    ):
        assert pod.steer(method, path, {}) == 401
        assert pod.steer(method, path, {}, password="guessed") == 401
        assert pod.steer(method, path, {}, source=pod.address) == 401, "a service mesh connects like this"
    assert pod.steer("PATCH", "/config", {"ttl": 31}, password=password) == 200
    assert pod.steer("PATCH", "/config", {"ttl": None}, password=password) == 200
    assert "Reload request received" in pod.run("patronictl", "reload", pod.name.rpartition("-")[0], "--force")


def check_user_management(pod: Pod) -> None:
    as_admin = "SET ROLE admin"
    assert len(pod.sql(as_admin, "SELECT user_management.create_application_user('app')")) == 20
    pod.sql(as_admin, "SELECT user_management.create_user('joe')")
    assert pod.sql("SELECT pg_has_role('joe', 'zalandos', 'MEMBER') AND pg_has_role('joe', 'admin', 'MEMBER')") == "t"
    pod.sql(as_admin, "SELECT user_management.revoke_admin('joe')", "SELECT user_management.drop_user('joe')")
    pod.sql(as_admin, "SELECT user_management.drop_role('app')")
    for statement in ("create_application_user_or_change_password('postgres', 'x')", "drop_role('standby')"):
        with pytest.raises(subprocess.CalledProcessError) as refused:
            pod.sql("\\set ON_ERROR_STOP on", as_admin, f"SELECT user_management.{statement}")
        assert "is privileged" in refused.value.stderr


def check_metrics(pod: Pod) -> None:
    pod.sql(
        "CREATE TABLE bloated AS SELECT g AS id, g::text AS t FROM generate_series(1, 20000) AS g",
        "CREATE INDEX ON bloated (id)",
        "CREATE INDEX ON bloated (lower(t))",
        "DELETE FROM bloated WHERE id % 2 = 0",
        "ANALYZE bloated",
    )
    assert (
        pod.sql(
            "SELECT t_bloat_ratio BETWEEN 40 AND 60, t_is_na FROM metric_helpers.table_bloat"
            " WHERE t_table_name = 'bloated'"
        )
        == "t|f"
    )
    assert (
        pod.sql(
            "SELECT DISTINCT i_bloat_ratio BETWEEN 35 AND 60, i_is_na FROM metric_helpers.index_bloat"
            " WHERE i_table_name = 'bloated'"
        )
        == "t|f"
    )
    assert pod.sql("SET ROLE robot_zmon", "SELECT count(*) > 0 FROM metric_helpers.pg_stat_statements") == "t"
    pod.sql("DROP TABLE bloated")


def _conninfo(pod: Pod) -> str:
    return f"host={pod.root}/run/postgresql port=5432 user=postgres dbname=postgres"


@pytest.mark.parametrize("resource", ["configmaps", "endpoints"])
def test_a_member_takes_the_initialize_key_but_gets_no_answer(pods: Pods, resource: str) -> None:
    """Patroni's retry meets a conflict. Without our patch, the member would wait for itself forever."""
    variables = {"KUBERNETES_USE_CONFIGMAPS": "true"} if resource == "configmaps" else {}
    pod = pods.make(f"unsure{resource}-0", 18, **variables)
    pods.api.faults.add("cut-after", verb="create", resource=resource)
    pod.start()
    wait("the bootstrap is at its end", lambda: "initialized a new cluster" in pod.log(), pod)
    assert "failed to acquire initialize lock" in pod.log()
    config = pods.api.call("GET", f"{resource}/unsure{resource}-config")
    assert config["metadata"]["annotations"].keys() == {"initialize", "config"}


@pytest.mark.long
def test_the_api_is_unreachable_during_a_bootstrap(pods: Pods) -> None:
    """Without our patch, Patroni would demote the new primary."""
    pod = pods.make("early-0", 18)
    pod.start()
    wait("the bootstrap has begun", lambda: "trying to bootstrap a new cluster" in pod.log(), pod)
    with pods.api.away():
        wait("PostgreSQL runs", lambda: pod.sql("SELECT 1") == "1", pod)
        so_far = pod.log().count("DCS is not accessible")
        wait("Patroni notices", lambda: pod.log().count("DCS is not accessible") > so_far + 1, pod)
    wait("the bootstrap is at its end", lambda: "initialized a new cluster" in pod.log(), pod)
    wait("a primary", pod.is_primary, pod)
    assert pod.sql(*filter(None, OBJECTS.strip().splitlines())) == EXPECTED


@pytest.mark.parametrize("victim", ["patroni", "main process"])
def test_nothing_is_left_when_a_process_is_killed(pods: Pods, victim: str) -> None:
    pod = pods.make("kill-0" if victim == "patroni" else "slay-0", 18, KUBERNETES_USE_CONFIGMAPS="true")
    pod.start()
    wait("a primary", pod.is_primary, pod)
    client = subprocess.Popen(
        [*pod.sandbox.become, "/usr/bin/env", "psql", "-Xq", "-c", "SELECT pg_sleep(3600)"],
        env=pod.environment(), cwd="/", stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    wait("a busy backend", lambda: pod.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1")
    assert pod.process is not None
    target = pod.process.pid if victim == "main process" else patroni_process(pod)
    family = pod.processes() - {pod.process.pid}
    os.kill(target, signal.SIGKILL)
    status = pod.ended()
    client.wait()
    if victim == "patroni":
        # The main process exits last, so no wait is needed.
        assert status == 128 + signal.SIGKILL
        assert pod.processes() == set()
    else:
        wait("the end of all", lambda: reap(family) and not pod.processes(), pod, lives=False)
    assert not (pod.data / "postmaster.pid").exists() or victim == "patroni"

    with reused_pid(pod, pod.data / "postmaster.pid"), reused_pid(pod, pod.root / "run/postgresql/.s.PGSQL.5432.lock"):
        pod.start()
        wait("a primary again", pod.is_primary, pod)
    pod.signal(signal.SIGINT)
    assert pod.ended() == 0
    assert pod.processes() == set()


@contextlib.contextmanager
def reused_pid(pod: Pod, lock_file: Path) -> Iterator[None]:
    """Leave a lock file of a killed server whose PID is now another process's, as is likely in a new container."""
    with subprocess.Popen([*pod.sandbox.become, "/bin/cat"], stdin=subprocess.PIPE) as other:
        lock_file.write_text(f"{other.pid}\n{pod.data}\n1700000000\n5432\n")
        pod.sandbox.own(lock_file)
        yield


@pytest.mark.long
def test_a_deep_directory_a_changed_certificate_and_settings_of_the_user(pods: Pods) -> None:
    modes = {"synchronous_mode": True, "failsafe_mode": True}
    user = {
        "postgresql": {"pg_hba": ["hostssl all all 0.0.0.0/0 scram-sha-256"]},
        "bootstrap": {
            "initdb": ["nosync", {"auth-local": "trust"}],
            "dcs": {**DCS, **modes, "postgresql": {"parameters": {"wal_sender_timeout": "45s"}}},
        },
    }
    short = pods.folder / "tmp"
    short.mkdir()
    pods.sandbox.own(short)
    below = "/".join(["a-rather-long-name"] * 5)
    variables = {"SPILO_CONFIGURATION": json.dumps(user), "KUBERNETES_USE_CONFIGMAPS": "true", "TMPDIR": str(short)}
    pod = pods.make("deep-0", 17, below=below, **variables)
    pod.start()
    wait("a primary", pod.is_primary, pod)
    assert pod.sql("SELECT current_user") == "postgres"
    sockets = (pod.root / "run/postgresql").readlink()
    assert sockets.is_relative_to(short)
    assert sockets.stat().st_mode & 0o777 == 0o700
    config = wait("the configuration", lambda: pod.patroni("config"), pod)
    assert {**config, **DCS, **modes} == config
    assert pod.sql("SHOW wal_sender_timeout") == "45s", "a manifest wins over the default of the image"
    assert pod.sql("SELECT count(*) FROM pg_hba_file_rules WHERE error IS NOT NULL") == "0"

    loaded = pod.sql("SELECT pg_conf_load_time()")
    key, certificate = (pod.root / f"run/certs/server.{kind}" for kind in ("key", "crt"))
    assert key.stat().st_mode & 0o777 == 0o600
    certificate.write_text(certificate.read_text() + "\n")
    wait("a reload", lambda: pod.sql("SELECT pg_conf_load_time()") != loaded, pod)

    # A paused Patroni would leave PostgreSQL running; the pod ends all the same, without a crash.
    pod.run("patronictl", "pause", "--wait")
    pod.signal(signal.SIGTERM)
    assert pod.ended() == 0
    assert pod.processes() == set()
    assert re.search(r"cluster state: +shut down\n", pod.run("pg_controldata", "-D", str(pod.data)))


def test_a_clone_that_cannot_be_made_is_refused(pods: Pods) -> None:
    pod = pods.make(
        "clone-0", 18, CLONE_SCOPE="other", CLONE_METHOD="CLONE_WITH_WALG", KUBERNETES_USE_CONFIGMAPS="true"
    )
    pod.start()
    wait("the refusal", lambda: "cannot create the clone" in pod.log(), pod, lives=False)
    assert pod.ended() != 0
    assert pod.processes() == set()
    assert not (pod.data / "PG_VERSION").exists()


def test_a_fault_is_one_line_without_a_traceback(pods: Pods) -> None:
    pod = pods.make("fault-0", 18, PGVERSION="13")
    pod.start()
    assert pod.ended() == 1
    assert (
        pod.log()
        .splitlines()[-1]
        .endswith("PGVERSION: needs PostgreSQL 13, which is not installed. Use an installed version: 18.")
    )
    assert "Traceback" not in pod.log()


@pytest.mark.parametrize("moment", ["data_copy/global/pg_control", pytest.param("data/base/5", marks=pytest.mark.long)])
def test_a_pod_dies_during_the_bootstrap(pods: Pods, moment: str) -> None:
    """``initdb`` is running or has just finished. The other members wait until that member returns.

    If ``initdb`` died before Patroni did, another member initializes the cluster.
    """
    pod, other = (pods.make(f"dies{len(moment)}-{number}", 18) for number in (0, 1))
    pod.start()
    wait("initdb has begun", lambda: (pod.data.parent / moment).exists() or (pod.data / "base/5").exists(), pod)
    pod.end()
    other.start()
    waits = "waiting for leader to bootstrap"
    wait("the other one waits, or leads", lambda: waits in other.log() or other.is_promoted(), other)
    pod.start()

    def leads() -> bool:
        if pod.process is None or pod.process.poll() is not None:
            pod.start()  # as Kubernetes does
        return pod.is_primary() or other.is_primary()

    wait("one leads", leads, pod, other, lives=False)
    leader, replica = (pod, other) if pod.is_primary() else (other, pod)
    wait("the other one follows", replica.is_streaming, pod, other)
    wait("all roles are there", lambda: leader.sql(OBJECTS.strip().splitlines()[0]) == EXPECTED.splitlines()[0], leader)
    assert leader.patroni("config")["ttl"] == DCS["ttl"]


def test_a_pod_waits_until_another_pod_releases_its_volume(pods: Pods) -> None:
    """This happens after ``kubectl delete pod --force``."""
    pod = pods.make("force-0", 18)
    pod.start()
    wait("it leads", pod.is_primary, pod)
    previous, postmaster = pod.process, (pod.data / "postmaster.pid").read_text()
    assert previous is not None
    pod.start()
    wait("the new one waits", lambda: "waiting for another pod" in pod.log(), pod)
    assert (pod.data / "postmaster.pid").read_text() == postmaster
    previous.terminate()
    assert previous.wait(PATIENCE) == 0
    wait("the new one leads", pod.is_primary, pod)
