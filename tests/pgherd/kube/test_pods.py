"""Logs and commands of real pods: processes under localkube's node."""

from __future__ import annotations

import asyncio
import os
import tempfile
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from pathlib import Path

import aiohttp
import pytest

from pgherd.errors import KubernetesError, NotFound, PgherdError, Unreachable
from pgherd.kube.client import Kube, LogOptions, connect
from pgherd.kube.execute import Command, Executed, attended, execute, started
from pgherd.kube.plain_connection import PlainConnection, connect_lightly
from pgherd.kube.resources import PODS, Ref
from tests.support.kube.local_machine import LocalMachine, local_machine

pytestmark = pytest.mark.system

SCRIPT = "echo one; echo 'zwei ä'; exec sleep 600"


@dataclass
class Running:
    machine: LocalMachine
    kube: Kube
    pod: Ref[object]

    async def run(self, *argv: str, **more: object) -> tuple[int, bytes, bytes]:
        done = await execute(self.kube, self.pod, Command(argv, **more))  # type: ignore[arg-type]
        return done.exit_code, done.stdout, done.stderr


@pytest.fixture
async def running(tmp_path: Path) -> AsyncIterator[Running]:
    async with local_machine() as machine:
        machine.cluster.write_kubeconfig(tmp_path / "kubeconfig")
        machine.make_pod("p", SCRIPT)
        await machine.running("p")
        await machine.logged("p", "zwei")
        kube = await connect(tmp_path / "kubeconfig")
        yield Running(machine, kube, PODS.at("default", "p"))  # type: ignore[arg-type]
        await kube.close()


@pytest.fixture
def shared() -> Iterator[Path]:
    """A folder that the pods' user can write to, unlike pytest's own."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o777)
        yield Path(folder)


async def test_commands_logs_and_the_view_of_a_pod(running: Running) -> None:
    """All checks share one pod, because starting it takes longer than they do."""
    assert await running.run("sh", "-c", "echo out; echo err >&2; exit 7") == (7, b"out\n", b"err\n")
    assert await running.run("true") == (0, b"", b"")
    assert await running.run("cat", stdin="grüße".encode()) == (0, "grüße".encode(), b"")
    assert await running.run("cat", stdin=b"") == (0, b"", b"")
    assert await running.run("sh", "-c", 'echo "$1"', "-", "a b  c;&?#ä") == (0, "a b  c;&?#ä\n".encode(), b"")
    code, big, _ = await running.run("head", "-c", "3000000", "/dev/zero")
    assert (code, len(big)) == (0, 3_000_000)

    with pytest.raises(KubernetesError, match=r"exec no-such-program in .*: the container has no such program"):
        await running.run("no-such-program")
    with pytest.raises((NotFound, KubernetesError)):
        await execute(running.kube, PODS.at("default", "no-such-pod"), Command(["true"]))
    with pytest.raises(Unreachable, match="not finished after"):
        await running.run("sleep", "600", timeout=0.5)

    logs = [line async for line in running.kube.logs(running.pod)]
    assert logs == ["one", "zwei ä"]
    assert [line async for line in running.kube.logs(running.pod, LogOptions(tail=1, container="c"))] == ["zwei ä"]
    with pytest.raises(PgherdError):
        _ = [line async for line in running.kube.logs(running.pod, LogOptions(container="no-such-container"))]

    pod = await running.kube.get(PODS.at("default", "p"))
    assert (pod.status.phase, pod.ready) == ("Running", True)
    container = pod.container("c")
    assert container is not None
    assert container.state.running is not None
    assert container.restart_count == 0
    assert pod.status.pod_ip.startswith("127.")
    assert pod.container("other") is None


async def test_a_command_answers_while_its_input_is_still_being_sent(running: Running) -> None:
    more_than_all_buffers = bytes(48 << 20)
    code, echoed, _ = await running.run("cat", stdin=more_than_all_buffers)
    assert (code, len(echoed)) == (0, len(more_than_all_buffers))


async def test_commands_on_a_plain_connection(running: Running, tmp_path: Path, shared: Path) -> None:
    async with connect_lightly(tmp_path / "kubeconfig", None) as (light, _):
        assert isinstance(light.connection, PlainConnection)
        content, word = os.urandom(20 << 20), "a b+c;&?#%ä"
        command = Command(["sh", "-c", 'cat; printf %s "$0" >&2; exit 7', word], stdin=content)
        assert await execute(light, running.pod, command) == Executed(7, content, word.encode())
        with pytest.raises(NotFound, match="no-such-pod"):
            await execute(light, PODS.at("default", "no-such-pod"), Command(["true"]))
        endless = attended(Command(["sh", "-c", "echo up; exec sleep 600"]), ["touch", str(shared / "cleaned")])
        async with started(light, running.pod, endless) as process:
            while await process.read() == (b"", b""):
                pass
        await running.machine.until("the command is cleaned up", (shared / "cleaned").exists)


async def test_an_attended_command_ends_with_its_caller(running: Running, shared: Path) -> None:
    async def run(*argv: str, stdin: bytes | None = None, timeout: float = 60.0) -> tuple[int, bytes, bytes]:
        command = attended(Command(argv, stdin=stdin, timeout=timeout), ["touch", str(shared / "cleaned")])
        done = await execute(running.kube, running.pod, command)
        return done.exit_code, done.stdout, done.stderr

    assert await run("sh", "-c", "echo out; echo err >&2; exit 7") == (7, b"out\n", b"err\n")
    long = "grüße\n".encode() * 50_000
    assert await run("cat", stdin=long) == (0, long, b"")
    assert await run("true", stdin=long) == (0, b"", b"")
    assert await run("no-such-program") == (127, b"", b"no-such-program: No such file or directory\n")
    assert not (shared / "cleaned").exists()
    with pytest.raises(Unreachable, match="not finished after"):
        await run("sleep", "600", timeout=5)
    # Written in the container, and only after the command has ended.
    await running.machine.until("the command is cleaned up", (shared / "cleaned").exists)


async def test_an_idle_connection_is_kept_open(monkeypatch: pytest.MonkeyPatch, running: Running) -> None:
    """Proxies close a connection that carries nothing for a minute."""
    pings: list[bytes] = []
    ping = aiohttp.ClientWebSocketResponse.ping

    async def counting(self: aiohttp.ClientWebSocketResponse, message: bytes = b"") -> None:
        pings.append(message)
        await ping(self, message)

    monkeypatch.setattr(aiohttp.ClientWebSocketResponse, "ping", counting)
    monkeypatch.setattr("pgherd.kube.websocket.PING_SECONDS", 0.01)
    assert await running.run("sleep", "1") == (0, b"", b"")
    assert len(pings) > 1


async def test_following_a_log_ends_with_the_container(running: Running) -> None:
    follow = running.kube.logs(running.pod, LogOptions(follow=True))
    assert [await anext(follow), await anext(follow)] == ["one", "zwei ä"]

    async def rest() -> list[str]:
        return [line async for line in follow]

    ending = asyncio.create_task(rest())
    assert await running.kube.delete(PODS.at("default", "p"), grace=1) is True
    assert await asyncio.wait_for(ending, 60) == []
