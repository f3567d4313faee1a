"""Clients without the pooler: the strings of ``pgherd connect`` across a primary's death, and the replica Service."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path
from typing import Any

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from tests.support.clients.example_clients import SQL, build
from tests.support.host.addresses import free_port
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, example
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-direct-clients")]

WRITE_4_MB = "SELECT pg_logical_emit_message(true, 'test', repeat('x', 4000000))"
SUPERUSER = ("-U", "postgres", "-d", "postgres")
SERVER = "SELECT host(inet_server_addr())"


@contextmanager
def pgherd_connect(platform: Platform, cluster: Cluster, *options: str) -> Iterator[dict[str, Any]]:
    """Yield the printed strings and the Secret's name. A tunnel stays open until the end of the block."""
    command = [sys.executable, "-m", "pgherd.cli", "-n", platform.api.namespace, "connect", cluster.name, "-o", "json"]
    environment = {**os.environ, "KUBECONFIG": str(platform.kubeconfig)}
    with subprocess.Popen([*command, *options], env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            printed = json.loads("".join(takewhile(lambda line: line != "}\n", process.stdout)) + "}")
            yield {**printed["strings"], "secret": printed["secret"]}
        finally:
            process.kill()


def connect_settings(platform: Platform, cluster: Cluster, *options: str) -> dict[str, Any]:
    with pgherd_connect(platform, cluster, *options) as settings:
        return settings


@contextmanager
def reconnecting(text: str, password: str) -> Iterator[list[tuple[str, bool]]]:
    """Connect again and again. Yield the address of each server reached, and whether it was in recovery."""
    reached: list[tuple[str, bool]] = []
    stop = threading.Event()

    def run() -> None:
        while not stop.wait(0.05):
            try:
                with psycopg.connect(text, password=password, autocommit=True) as session:
                    reached.extend(session.execute(f"{SERVER}, pg_is_in_recovery()"))
            except psycopg.OperationalError:
                continue

    with ThreadPoolExecutor() as threads:
        client = threads.submit(run)
        try:
            yield reached
        finally:
            stop.set()
        client.result()


def address(cluster: Cluster, pod: str) -> str:
    return str(cluster.pods()[pod]["status"]["podIP"])


@pytest.mark.needs("processes")
@pytest.mark.disruptive
def test_clients_follow_the_primary_and_never_reach_a_replica(shared: Platform, two: Cluster) -> None:
    settings, password = connect_settings(shared, two, *SUPERUSER), two.password("postgres")
    assert settings["uri"] == f"postgresql://postgres@{two.service_address()}:5432/postgres?sslmode=require"
    dead, (heir,) = two.primary(), two.replicas()
    before, after = address(two, dead), address(two, heir)
    with (
        reconnecting(settings["failover-uri"], password) as first,
        reconnecting(settings["failover-keywords"], password) as second,
        reconnecting(connect_settings(shared, two, "--replica", *SUPERUSER)["failover-uri"], password) as reader,
    ):
        eventually(lambda: (before, False) in first and (before, False) in second, "the writers are on the primary")
        eventually(lambda: (after, True) in reader, "the reader is on the replica")
        with shared.staying_dead(dead):
            shared.kill_pod(dead)
            eventually(lambda: all((after, False) in one for one in (first, second, reader)), "all are on the heir")
            eventually(lambda: two.condition("ReplicaService")["reason"] == "NoEndpoints", "the status reports it")
    assert set(first) == set(second) == {(before, False), (after, False)}
    two.wait_healthy()


@pytest.mark.timeout(300)
def test_with_a_tunnel_the_failover_strings_name_the_services(shared: Platform, two: Cluster) -> None:
    with pgherd_connect(shared, two, *SUPERUSER, "--port", str(free_port("127.0.0.1"))) as settings:
        domain = f"{shared.api.namespace}.svc:5432"
        assert f"@{two.name}.{domain},{two.name}-repl.{domain}/postgres?" in settings["failover-uri"]
        with psycopg.connect(settings["uri"], password=two.password("postgres")) as session:
            assert session.execute("SELECT pg_is_in_recovery()").fetchone() == (False,)


@pytest.mark.parametrize(("language", "form"), [("java", "failover-jdbc"), ("go", "failover-pgx")])
def test_other_drivers_skip_a_replica(shared: Platform, two: Cluster, tmp_path: Path, language: str, form: str) -> None:
    """The hosts are swapped, as they seem to be while the labels have not followed a failover."""
    command, primary, replicas = build(language, tmp_path), two.service_address(), two.service_address("-repl")
    text = connect_settings(shared, two, *SUPERUSER)[form]
    text = text.replace(f"{primary}:5432,{replicas}:", f"{replicas}:5432,{primary}:")
    assert f"{replicas}:5432,{primary}:5432/" in text
    passwords = tmp_path / "pgpass"
    passwords.touch(0o600)
    passwords.write_text(f"*:*:*:postgres:{two.password('postgres')}\n")
    with two.connect() as session:
        session.execute(SQL)
        environment = {**os.environ, "PGPASSFILE": str(passwords)}
        verdict = subprocess.check_output([*command, text, "CREATE TABLE driver ()"], env=environment, timeout=120)
        assert verdict == b"committed\n"
        session.execute("DROP TABLE driver; DROP SCHEMA lost_commit CASCADE")


@contextmanager
def replay_blocked(cluster: Cluster, replica: str) -> Iterator[None]:
    """Let a replica fall 4 MB behind, because a reader holds a lock that the replay needs. It still receives WAL."""
    table = f'"{replica}"'
    with cluster.connect() as writer, cluster.connect(address(cluster, replica)) as reader:
        writer.execute(f"CREATE TABLE {table} ()")
        eventually(lambda: reader.execute("SELECT to_regclass(%s)", [table]).fetchall()[0][0], "it has the table")
        reader.execute(f"BEGIN; TABLE {table}")
        writer.execute(f"DROP TABLE {table}; {WRITE_4_MB}")
        yield


def test_reads_avoid_lagging_replicas(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    spec = example("pooler") | {"numberOfInstances": 3, "enableConnectionPooler": False, "patroni": SYNCHRONOUS}
    spec["postgresql"]["parameters"] = {"max_standby_streaming_delay": "-1"}
    cluster = new_cluster().create(**spec, connectionPooler={"numberOfInstances": 1})
    cluster.wait_settled(members=3)
    pods, primary, (first, second) = cluster.uids(), cluster.primary(), cluster.replicas()

    def wait_for_reads_from(*names: str, reason: str = "ReplicasServe") -> None:
        def endpoints() -> set[str]:
            subsets = shared.api.get(f"{cluster.core}/endpoints/{cluster.name}-repl").get("subsets") or ()
            return {one["ip"] for subset in subsets for one in subset.get("addresses", ())}

        expected = {address(cluster, name) for name in names}
        eventually(lambda: endpoints() == expected, f"the Service leads to {names}")
        eventually(lambda: cluster.condition("ReplicaService").get("reason") == reason, f"the reason is {reason}")
        for service in (cluster.service_address("-repl"), cluster.service_address("-pooler-repl")):
            eventually(lambda host=service: cluster.ask(SERVER, host) in expected, f"{service} leads to {names}")

    pooled = connect_settings(shared, cluster, "--replica", "-U", "app_user", "-d", "app")
    assert pooled["secret"].startswith("app-user.")
    assert pooled["pooler-uri"].startswith(f"postgresql://app_user@{cluster.service_address('-pooler-repl')}:5432/app?")
    assert conninfo_to_dict(pooled["pooler-failover-uri"]).keys() >= {"keepalives_idle", "tcp_user_timeout"}
    assert pooled["pooler-failover-jdbc"].startswith(f"{pooled['pooler-jdbc']}&connectTimeout=")

    cluster.change(maxReplicaLag="2Mi")
    cluster.wait_settled()
    wait_for_reads_from(first, second)

    with replay_blocked(cluster, second):
        wait_for_reads_from(first)
        eventually(lambda: f"maxReplicaLag: {second}" in cluster.condition("ReplicaService")["message"], "it is named")
        with replay_blocked(cluster, first):
            wait_for_reads_from(primary, reason="PrimaryServes")
            events = f"{cluster.core}/events?fieldSelector=involvedObject.name%3D{cluster.name}"
            eventually(
                lambda: "PrimaryServes" in [one["reason"] for one in shared.api.get(events)["items"]], "an event"
            )
        wait_for_reads_from(first)

    cluster.change(maxReplicaLag=None)
    wait_for_reads_from(first, second)
    eventually(
        lambda: "pgherd.io/reads" not in str([pod["metadata"]["labels"] for pod in cluster.pods().values()]), "no label"
    )
    assert cluster.uids() == pods
