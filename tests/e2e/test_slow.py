"""An idle transaction blocks an application: everything says so, and its fix ends the incident."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Callable

import pytest

from clusters import Cluster
from platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-slow")]

APPLICATION = "<b>admin</b> [red]"


def pgherd(platform: Platform, *words: str, code: int = 0) -> str:
    command = [sys.executable, "-m", "pgherd.cli", "-n", platform.api.namespace, *words]
    environment = {**os.environ, "KUBECONFIG": str(platform.kubeconfig)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert done.returncode == code, done.stderr
    return done.stdout + done.stderr * bool(code)


def block(cluster: Cluster, stack: contextlib.ExitStack) -> int:
    """Let three sessions wait for an idle transaction, and return its PID."""
    holder, *waiters = (stack.enter_context(contextlib.closing(cluster.connect())) for _ in range(4))
    holder.execute("CREATE TABLE stock AS SELECT 1 AS items")
    holder.execute(f"SET application_name = '{APPLICATION}'")
    holder.execute("BEGIN; UPDATE stock SET items = 0")
    for waiter in waiters:
        waiter.pgconn.send_query(b"UPDATE stock SET items = items + 1")
    return holder.info.backend_pid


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
        eventually(lambda: "Slow" in pgherd(shared, "get", cluster.name), "the list says so")
        diagnosis = pgherd(shared, "slow", cluster.name)
        assert title in diagnosis
        assert f"pgherd terminate {cluster.name} -n {shared.api.namespace} {pid}" in diagnosis

        assert "runs no statement to cancel" in pgherd(shared, "cancel", cluster.name, str(pid), "--yes", code=1)
        pgherd(shared, "terminate", cluster.name, str(pid), "--yes")
        eventually(lambda: cluster.ask("SELECT items FROM stock") == 4, "the waiting updates are committed")

    incidents = eventually(lambda: json.loads(pgherd(shared, "why", cluster.name, "-o", "json"))["incidents"], "why")
    assert title in [incident["title"] for incident in incidents]
    events = json.loads(pgherd(shared, "status", cluster.name, "-o", "json"))["events"]
    assert {event["type"] for event in events if event["reason"] == "Slow"} == {"Warning"}
    log = pgherd(shared, "logs", cluster.name)
    assert "LOG:  statement: CREATE ROLE clerk PASSWORD ********" in log
    assert "no action. I am" not in log
    assert "hunter2" not in pgherd(shared, "logs", cluster.name, "--raw")


@pytest.mark.long
def test_a_pod_without_a_sampler_is_watched(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1, env=[{"name": "PGHERD_SAMPLER", "value": "false"}])
    cluster.wait_settled(members=1)
    with contextlib.ExitStack() as stack:
        block(cluster, stack)
        answer = json.loads(pgherd(shared, "slow", cluster.name, "-o", "json"))
        waiter = str(answer["state"]["locks"][-1]["pid"])
        assert "statement cancelled" in pgherd(shared, "cancel", cluster.name, waiter, "--yes")
    assert [cause["cause"] for cause in answer["causes"]] == ["IdleTransaction"]
    assert "has no samples" in answer["note"]
    assert not cluster.condition("Responsive")
    cluster.connect().execute("CREATE INDEX a ON stock (items); CREATE INDEX b ON stock (items)").connection.close()
    assert "DROP INDEX CONCURRENTLY public.b;" in pgherd(shared, "advise", cluster.name)
