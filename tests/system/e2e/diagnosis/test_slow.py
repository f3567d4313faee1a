"""An idle transaction blocks an application: everything says so, and its fix ends the incident."""

from __future__ import annotations

import contextlib
import gzip
import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.blocked_sessions import APPLICATION, block

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-slow")]


def pgherd(platform: Platform, *words: str, code: int = 0) -> str:
    command = [sys.executable, "-m", "pgherd.cli", "-n", platform.api.namespace, *words]
    environment = {**os.environ, "KUBECONFIG": str(platform.kubeconfig)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert done.returncode == code, done.stderr
    return done.stdout + done.stderr * bool(code)


@pytest.mark.long
def test_an_incident_from_the_lock_to_the_history(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    postmaster = cluster.ask("SELECT split_part(pg_read_file('postmaster.pid'), E'\\n', 1)")
    own, parent = (
        cluster.ask(f"SELECT pg_read_file('/proc/{pid}/oom_score_adj')::int") for pid in ("self", postmaster)
    )
    assert own == min(1000, parent + 200), "the kernel prefers a session to the postmaster"

    title = f"an idle transaction of {APPLICATION} holds a lock"
    with contextlib.ExitStack() as stack:
        pid = block(cluster, stack)
        cluster.connect().execute("CREATE ROLE clerk PASSWORD 'hunter2'").connection.close()
        eventually(lambda: title in cluster.condition("Responsive").get("message", ""), "the condition names the cause")
        assert "Slow" in pgherd(shared, "get", cluster.name)
        assert f"was slow: {title}" in pgherd(shared, "why", cluster.name)
        assert f"incident on {cluster.name}-0" in pgherd(shared, "history", cluster.name)
        diagnosis = pgherd(shared, "slow", cluster.name)
        assert title in diagnosis
        assert f"pgherd terminate {cluster.name} -n {shared.api.namespace} {pid}" in diagnosis
        pgherd(shared, "terminate", cluster.name, str(pid), "--yes")
        eventually(lambda: cluster.ask("SELECT items FROM stock") == 4, "the waiting updates are committed")

    events = f"{cluster.core}/events?fieldSelector=involvedObject.name%3D{cluster.name}"
    eventually(
        lambda: ("Warning", "Slow") in [(one["type"], one["reason"]) for one in cluster.api.get(events)["items"]],
        "the event is written",
    )
    log = pgherd(shared, "logs", cluster.name)
    assert "LOG:  statement: CREATE ROLE clerk PASSWORD ?" in log
    assert "no action. I am" not in log


@pytest.mark.long
def test_no_row_value_is_in_the_log_or_the_report(
    shared: Platform, new_cluster: Callable[[], Cluster], tmp_path: Path
) -> None:
    cluster, card, name = new_cluster().create(numberOfInstances=1), "4111111111111111", "Zelda"
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("CREATE TABLE cards (n text PRIMARY KEY)")
        with pytest.raises(psycopg.errors.UniqueViolation):
            session.execute(f"INSERT INTO cards VALUES ('{card}'), ('{card}')".encode())
        session.execute("SELECT pg_sleep(0.6), %s::text", [name])
    log = eventually(
        lambda: "pg_sleep(?)" in (text := pgherd(shared, "logs", cluster.name, "--raw")) and text, "it is forwarded"
    )
    pgherd(shared, "report", cluster.name, "--file", str(tmp_path / "report.tar.gz"))
    for text in (log, gzip.decompress((tmp_path / "report.tar.gz").read_bytes()).decode()):
        assert "duplicate key value violates unique constraint" in text
        assert card not in text
        assert name not in text
    assert card in pgherd(shared, "logs", cluster.name, "--postgres")
    query = "SELECT message, detail, query FROM postgres_log WHERE sql_state_code = '23505'"
    assert card in pgherd(shared, "psql", cluster.name, "-d", "postgres", "-c", query)


@pytest.mark.long
def test_a_pod_without_a_sampler_is_watched(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1, env=[{"name": "PGHERD_SAMPLER", "value": "false"}])
    cluster.wait_settled(members=1)
    with contextlib.ExitStack() as stack:
        holder = str(block(cluster, stack))
        assert "runs no statement to cancel" in pgherd(shared, "cancel", cluster.name, holder, "--yes", code=1)
        answer = json.loads(pgherd(shared, "slow", cluster.name, "-o", "json"))
        waiter = str(answer["state"]["locks"][-1]["pid"])
        assert "statement cancelled" in pgherd(shared, "cancel", cluster.name, waiter, "--yes")
    assert [cause["cause"] for cause in answer["causes"]] == ["IdleTransaction"]
    assert "has no samples" in answer["note"]
    assert not cluster.condition("Responsive")
    cluster.connect().execute("CREATE INDEX a ON stock (items); CREATE INDEX b ON stock (items)").connection.close()
    assert "DROP INDEX CONCURRENTLY public.b;" in pgherd(shared, "advise", cluster.name)


@pytest.mark.long
def test_a_missing_index_is_found_without_a_sampler(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    without = [{"name": "PGHERD_SAMPLER", "value": "false"}]
    cluster = new_cluster().create(numberOfInstances=1, env=without)
    cluster.wait_settled(members=1)
    with cluster.connect() as connection:
        connection.execute("CREATE TABLE orders AS SELECT i AS id FROM generate_series(1, 50000) AS i")
        connection.execute("GRANT SELECT ON orders TO foo_user; ANALYZE orders")
    with contextlib.closing(cluster.connect(user="foo_user")) as connection:
        connection.pgconn.send_query(b"SELECT pg_sleep(600) FROM orders WHERE id = 7")
        diagnosis = pgherd(shared, "slow", cluster.name)
    assert "CREATE INDEX CONCURRENTLY ON public.orders (id);" in diagnosis
