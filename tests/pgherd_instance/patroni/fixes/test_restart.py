"""A server that starts reads whole files, and the operator does not wait for a restart that hangs."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import aiohttp
import pytest
import yaml

from pgherd.act.members import restart
from pgherd.facts.secret import Secret
from pgherd.patroni import client
from pgherd.plan.steps import RestartMember
from tests.pgherd_instance.pods import Pod, Pods, wait

pytestmark = pytest.mark.cluster


@pytest.fixture
def pod(pods: Pods, request: pytest.FixtureRequest) -> Pod:
    ident = {"postgresql": {"pg_ident": ["people joe postgres"]}}
    pod = pods.make(f"restart{len(request.node.name)}-0", 18, SPILO_CONFIGURATION=json.dumps(ident))
    pod.start()
    wait("its bootstrap is complete", lambda: "the leader with the lock" in pod.log(), pod)
    return pod


@pytest.mark.long
def test_a_reader_keeps_the_file_that_it_has_opened(pod: Pod) -> None:
    files = [pod.data / name for name in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf")]
    yml = pod.root / "run/postgres.yml"
    with contextlib.ExitStack() as stack:
        before = [(stack.enter_context(file.open()), file.read_text(), file.stat().st_mode) for file in files]
        configuration = yaml.safe_load(yml.read_text())
        section = configuration["postgresql"]
        section["parameters"]["cluster_name_of.test"] = "changed"
        section["pg_hba"].append("local changed all reject")
        section["pg_ident"].append("changed ann postgres")
        yml.write_text(yaml.safe_dump(configuration))
        pod.signal(signal.SIGHUP)
        wait("all are written", lambda: all("changed" in file.read_text() for file in files), pod)
        for file, (opened, text, mode) in zip(files, before, strict=True):
            assert (opened.read(), file.stat().st_mode) == (text, mode), file.name
    assert not list(pod.data.glob("pgsql_tmp*"))


@contextlib.contextmanager
def slow_shutdown(pod: Pod) -> Iterator[None]:
    checkpointer = int(pod.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"))
    os.kill(checkpointer, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(checkpointer, signal.SIGCONT)


@pytest.mark.long
async def test_a_slow_restart_continues_without_the_operator(pod: Pod, monkeypatch: pytest.MonkeyPatch) -> None:
    assert client.RESTART_TIMEOUT <= 30
    monkeypatch.setattr(client, "RESTART_TIMEOUT", 5.0)
    started = pod.patroni()["postmaster_start_time"]
    step = RestartMember(reason="a test", member=pod.name, address=pod.address, primary=True, started_at=started)
    async with aiohttp.ClientSession() as http:
        with slow_shutdown(pod):
            await restart(client.Members(http, (Secret(pod.api_password),)), step)
            assert pod.patroni()["state"] != "running"
    wait("it has restarted", lambda: pod.is_primary() and pod.patroni()["postmaster_start_time"] != started, pod)


def test_patroni_replaces_its_other_files_and_drops_an_unfinished_one(tmp_path: Path) -> None:
    """Runs in its own process, because the patch changes Patroni's module."""
    script = """
import os, sys, types
from patroni.postgresql import config
from pgherd_instance.patroni.fixes import configuration_files

configuration_files.install()
os.chdir(sys.argv[1])
handler = types.SimpleNamespace(_pgpass="pgpass", _pgpass_content=lambda record: record["text"])
config.ConfigHandler.write_pgpass(handler, {"text": "old"})
with open("pgpass") as reader:
    config.ConfigHandler.write_pgpass(handler, {"text": "new"})
    print(reader.read())
with config.ConfigWriter("pgpass") as writer:
    raise SystemExit
"""
    done = subprocess.run([sys.executable, "-c", script, tmp_path], capture_output=True, text=True, check=True)
    assert done.stdout == "old\n"
    assert [(file.read_text(), file.stat().st_mode & 0o777) for file in tmp_path.iterdir()] == [("new", 0o600)]
