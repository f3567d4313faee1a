"""Runs ``pgherd migrate`` in the background, beside real clients."""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from typing import IO

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually

SPEC = {"users": {"shop": []}, "databases": {"shop": "shop"}}
SHOP = {"database": "shop", "user": "shop"}
ROLES = "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'pgherd\\_migration%'"
SESSIONS = "SELECT count(*) FROM pg_stat_activity WHERE usename LIKE 'pgherd\\_migration%' AND {}"


@contextlib.contextmanager
def migrating(
    place: Platform, cluster: Cluster, *words: str, stdin: int | IO[str] = subprocess.DEVNULL
) -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(place.kubeconfig), "-n", place.api.namespace]
    command += ["migrate", cluster.name, "--dbname", "shop", *words]
    with subprocess.Popen(command, stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def ended(process: subprocess.Popen[str], status: int) -> str:
    output = process.communicate(timeout=400)[0]
    assert process.returncode == status, output
    return output


def await_session(cluster: Cluster, process: subprocess.Popen[str], condition: str) -> None:
    eventually(
        lambda: process.poll() is not None or cluster.ask(SESSIONS.format(condition)), f"a session has {condition}"
    )
    assert process.poll() is None, process.communicate()[0]


def behind_a_report(place: Platform, cluster: Cluster, table: str, *words: str, status: int = 0) -> str:
    """Migrate while a report has read the table. The report ends only after a client has got past the migration."""
    with cluster.connect(**SHOP) as report:
        report.execute(f"SET application_name = report; BEGIN; SELECT FROM {table}".encode())
        with migrating(place, cluster, *words) as process:
            await_session(cluster, process, "wait_event_type = 'Lock'")
            cluster.ask(f"SELECT count(*) FROM {table}", **SHOP)
            report.execute("COMMIT")
            return ended(process, status)


def last_result(cluster: Cluster) -> tuple[str, str]:
    """Return the phase and message of the newest migration, once all have ended."""

    def newest():
        items = cluster.api.get(f"{cluster.api.root('pgherd.io/v1alpha1')}/postgresoperations")["items"]
        own = [one for one in items if (one["spec"]["cluster"], one["spec"]["action"]) == (cluster.name, "Migrate")]
        if all(one.get("status", {}).get("completionTime") for one in own):
            status = max(own, key=lambda one: one["metadata"]["creationTimestamp"])["status"]
            return status["phase"], status["message"]
        return None

    return eventually(newest, "the operation has ended")
