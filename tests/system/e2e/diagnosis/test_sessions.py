"""The sessions of all members are listed, and the log names who ended one. The tests share a cluster, in order."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pgherd.client.session import Session
from pgherd.client.views.log_lines import LogLine, follow_cluster
from pgherd.kube.client import connect
from tests.support.host.polling import PATIENCE
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-sessions")]
NAME = "acid-sessions"


@pytest.fixture(scope="module")
def replica(shared: Platform) -> Iterator[str]:
    # Otherwise a conflict with the replay can cancel the long query before the test does.
    postgresql = {"version": "18", "parameters": {"max_standby_streaming_delay": "-1"}}
    cluster = Cluster(shared.api, NAME).create(patroni=SYNCHRONOUS, postgresql=postgresql)
    cluster.wait_healthy()
    yield next(pod for pod in cluster.pods() if pod != cluster.primary())
    cluster.destroy()
    eventually(lambda: shared.api.find(cluster.path) is None, f"{NAME} is deleted")


def members(shared: Platform) -> list[dict[str, Any]]:
    listed: list[dict[str, Any]] = json.loads(pgherd(shared, "sessions", NAME, "-o", "json").stdout)["members"]
    return listed


def test_a_runaway_query_on_a_replica_is_found_and_cancelled(shared: Platform, replica: str) -> None:
    assert done(shared, "psql", NAME, "--replica", "-Atc", "SELECT pg_is_in_recovery()") == "t\n"

    def sleeping() -> list[dict[str, Any]]:
        return [one for member in members(shared) for one in member["sessions"] if "pg_sleep" in one["statement"]]

    words = ("psql", NAME, "-m", replica, "-U", "foo_user", "-c", "SELECT pg_sleep(600)")
    with subprocess.Popen([*shared.program, *words]) as runaway, contextlib.ExitStack() as at_the_end:
        at_the_end.callback(runaway.kill)
        (found,) = eventually(sleeping, "the session is listed")
        assert (found["member"], found["role"], found["statement"]) == (replica, "foo_user", "SELECT pg_sleep($1)")
        diagnosis = eventually(lambda: "still running" in (text := done(shared, "slow", NAME)) and text, "it is long")
        assert f"role foo_user, pid {found['pid']} on {replica}" in diagnosis
        (listed,) = json.loads(done(shared, "slow", NAME, "-o", "json"))["longStatements"]
        (command,) = re.findall(r"pgherd (cancel .*)", diagnosis)
        assert listed["fix"]["code"] == f"pgherd {command}"
        sent = json.loads(pgherd(shared, *shlex.split(command), "--yes", "-o", "json").stdout)
        assert runaway.wait(timeout=PATIENCE) == 1
    assert sent["author"]
    assert found["application"].endswith(f" by {sent['author']}")

    for source in ((), ("--postgres",)):
        words = ("logs", NAME, "-m", replica, "--since", "1h", *source)
        error = f"foo_user@postgres from [local] ({found['application']}) ERROR:  canceling statement"
        last_error = (*words, "--role", "foo_user", "--severity", "error", "--tail", "1")
        eventually(lambda words=last_error, error=error: error in done(shared, *words), "the error has its client")
        assert json.loads(pgherd(shared, *words, "--tail", "1", "-o", "json").stdout)["hasEarlier"] is True
        assert f'user "{sent["author"]}" runs pgherd cancel for session {found["pid"]}' in done(shared, *words)


@pytest.mark.usefixtures("replica")
def test_pgherds_own_work_does_not_fill_the_log(shared: Platform) -> None:
    own = re.compile(r".*(?:statement: |execute <|application_name=(?:pgherd|Patroni)).*")
    for source in ((), ("--postgres",)):
        words = ("logs", NAME, "--tail", "9999", *source)
        assert own.search(done(shared, *words, "--raw"))
        log = done(shared, *words)
        assert ("routine" in log, own.findall(log)) == (True, [])


@pytest.mark.needs("folders")
def test_the_sessions_of_a_member_that_does_not_answer_are_unknown(shared: Platform, replica: str) -> None:
    folders = done(shared, "psql", NAME, "-m", replica, "-Atc", "SHOW unix_socket_directories")
    socket = Path(folders.strip().split(",")[0]) / ".s.PGSQL.5432"
    hidden = socket.rename(socket.with_name("hidden"))
    try:
        listed, alone = members(shared), pgherd(shared, "sessions", NAME, "-m", replica)
    finally:
        hidden.rename(socket)
    assert sorted((one["member"] == replica, one["sessions"] is None) for one in listed) == [(False,) * 2, (True,) * 2]
    assert (alone.returncode, "unknown" in alone.stdout) == (1, True)
    assert f"{replica}: psql in {replica}" in alone.stderr


async def test_a_replaced_pod_is_followed(shared: Platform, replica: str) -> None:
    seen: list[LogLine] = []
    kube = await connect(shared.kubeconfig)

    async def collect() -> None:
        async for line in follow_cluster(Session(kube, shared.api.namespace), NAME, replica):
            seen.append(line)  # noqa: PERF401 - another thread reads them meanwhile

    def replace_the_pod() -> None:
        eventually(lambda: done(shared, "psql", NAME, "-m", replica, "-c", "SELECT") and seen, "a line arrives")
        shared.api.call("DELETE", f"{Cluster(shared.api, NAME).core}/pods/{replica}")
        eventually(lambda: any("starting Patroni" in line.text for line in seen), "the new pod's lines arrive")

    collecting = asyncio.create_task(collect())
    try:
        await asyncio.to_thread(replace_the_pod)
    finally:
        collecting.cancel()
        await asyncio.wait({collecting})
        await kube.close()
    assert {line.source for line in seen} == {replica}
    assert sum("starting Patroni" in line.text for line in seen) == 1, "the first pod's start is no new line"
