"""After Ctrl-C, a command reports the work that continues or is incomplete."""

from __future__ import annotations

import asyncio
import os
import signal
import sys

import pytest
import yaml

from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

pytestmark = pytest.mark.system

MANIFEST = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())


async def clusters(server: Server) -> None:
    """``acid-a``, and ``acid-b`` that follows it."""
    for name, standby in (("acid-a", {}), ("acid-b", {"standby": {"standby_host": "acid-a"}})):
        metadata = {"name": name, "namespace": "default"}
        await server.kube.create(
            POSTGRESQLS, {**MANIFEST, "metadata": metadata, "spec": {**MANIFEST["spec"], **standby}}
        )


async def begun(server: Server, said: asyncio.StreamReader, words: str) -> bytes:
    """Wait until there is something to interrupt, and return the output so far."""
    if words.startswith("restart"):
        return await said.readuntil(b" created\n")
    while "standby" not in (await server.kube.get(POSTGRESQLS.whole().at("default", "acid-a")))["spec"]:  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    return b""


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("restart acid-a", "Restart continues without this command; pgherd status acid-a -n default"),
        ("switchover acid-a --to-cluster acid-b", "To fix: pgherd switchover acid-a --to-cluster acid-b -n default"),
    ],
)
async def test_running_and_partly_done_work_is_reported(server: Server, words: str, said: str) -> None:
    await clusters(server)
    environment = {**os.environ, "PGHERD_HOME": str(server.home), "KUBECONFIG": str(server.kubeconfig)}
    command = [sys.executable, "-m", "pgherd.cli", *words.split(), "--yes"]
    process = await asyncio.create_subprocess_exec(*command, stderr=asyncio.subprocess.PIPE, env=environment)
    assert process.stderr is not None
    async with asyncio.timeout(60):
        before = await begun(server, process.stderr, words)
        process.send_signal(signal.SIGINT)
        _, after = await process.communicate()
    assert process.returncode == 130
    assert said in (before + after).decode()
