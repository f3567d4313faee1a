"""Pods and their clients across a drain or a restart of localkube."""

from __future__ import annotations

import asyncio
import contextlib
import socket

import pytest

from localkube.node import processes
from tests.support.kube.local_machine import EVERY_WAY, all_of, local_machine

pytestmark = pytest.mark.system


@EVERY_WAY
async def test_a_new_localkube_takes_over_what_it_finds(namespaces: bool) -> None:
    async with local_machine(namespaces=namespaces) as machine:
        for name in ("stays", "ends", "deleted"):
            script = "while ! test -e $PGHERD_POD_ROOT/go; do sleep 0.1; done; exit 6"
            machine.make_pod(name, script, spec={"restartPolicy": "Never"})
        for name in ("stays", "ends", "deleted"):
            await machine.running(name)
        address, pids = machine.pod("stays")["status"]["podIP"], all_of(machine, "stays")
        ending, doomed = all_of(machine, "ends"), all_of(machine, "deleted")
        go = machine.root("ends", "c") / "go"
        runners, machine.cluster.runners = machine.cluster.runners, ()
        await machine.cluster.restart()
        go.touch()
        await machine.until("it has ended unseen", lambda: not any(processes.is_running(pid) for pid in ending))
        machine.api.delete("pods", "default", "deleted", grace=0)
        machine.cluster.runners = runners
        await machine.cluster.restart()
        await machine.until("its code is known", lambda: machine.pod("ends")["status"]["phase"] == "Failed")
        assert machine.container("ends")["state"]["terminated"]["exitCode"] == 6
        await machine.until("no stranger", lambda: not any(processes.is_running(pid) for pid in doomed))
        assert pids & all_of(machine, "stays") >= {min(pids)}
        assert machine.container("stays")["restartCount"] == 0
        assert machine.pod("stays")["status"]["podIP"] == address
        (machine.root("stays", "c") / "go").touch()
        await machine.until("it is still watched", lambda: machine.pod("stays")["status"]["phase"] == "Failed")


@EVERY_WAY
@pytest.mark.parametrize(("on_sigterm", "grace"), [("exit 0", 3600), ("", 1)], ids=["exits", "must be killed"])
async def test_a_new_localkube_stops_a_pod_that_is_terminating(namespaces: bool, on_sigterm: str, grace: int) -> None:
    async with local_machine(namespaces=namespaces) as machine:
        init = {"name": "i", "image": "test/python", "command": ["true"]}
        script = f"trap '{on_sigterm}' TERM; echo up; while :; do sleep 0.1; done"
        machine.make_pod("p", script, spec={"initContainers": [init]})
        await machine.logged("p", "up")
        await machine.running("p")
        pids = all_of(machine, "p")
        runners, machine.cluster.runners = machine.cluster.runners, ()
        await machine.cluster.restart()
        machine.api.delete("pods", "default", "p", grace=grace)
        machine.cluster.runners = runners
        await machine.cluster.restart()
        await machine.until("the pod is deleted", lambda: not machine.api.list("pods"))
        assert not {pid for pid in pids if processes.is_running(pid)}


async def test_drain_ends_all_and_the_next_start_resumes() -> None:
    async with local_machine() as machine:
        machine.make_pod("p", "trap 'echo clean; exit 0' TERM; echo up; while :; do sleep 0.1; done")
        await machine.logged("p", "up")
        await machine.running("p")
        pids, uid = all_of(machine, "p"), machine.pod("p")["metadata"]["uid"]
        await asyncio.wait_for(machine.agent.drain(), 60)
        assert not {pid for pid in pids if processes.is_running(pid)}
        assert machine.pod("p")["metadata"]["uid"] == uid
        machine.agent._draining = False  # a new process would begin like this
        await machine.cluster.restart()
        await machine.until("it runs again", lambda: machine.container("p")["restartCount"] == 1)
        assert await machine.logs("p", previous=True) == "up\nclean\n"
        await machine.running("p")
        await processes.end_pods(machine.settings.home)
        await machine.until("killed from outside, it comes back", lambda: machine.container("p")["restartCount"] == 2)


ANSWERS = """exec /usr/bin/env python3 -c '
import os, socket
server = socket.create_server((os.environ["PGHERD_LISTEN_ADDRESS"], 7000))
session = server.accept()[0]
session.sendall(b"welcome")
while text := session.recv(4):
    open(text, "w").close()
    session.sendall(text)
'"""
"""Echoes its input and creates a file with that name."""
WAITS = """exec python3 -c '
import os, signal, socket
signal.signal(signal.SIGTERM, lambda *_: None)
server = socket.create_server((os.environ["PGHERD_LISTEN_ADDRESS"], 7000))
client, _ = server.accept()
client.sendall(b"welcome")
client.recv(1)
print("the client has gone", flush=True)
'"""


async def welcomed(address: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """A session through the service at this address."""
    while True:
        with contextlib.suppress(OSError):
            reader, writer = await asyncio.open_connection(address, 7000)
            if await reader.read(7) == b"welcome":
                return reader, writer
        await asyncio.sleep(0.05)


async def test_sessions_continue_while_their_pod_is_not_ready() -> None:
    """This matches kube-proxy. New connections are refused."""
    async with local_machine() as machine:
        ready = {"exec": {"command": ["test", "!", "-e", "busy"]}, "periodSeconds": 1}
        machine.make_pod("p", ANSWERS, readinessProbe=ready, metadata={"labels": {"app": "x"}})
        spec = {"selector": {"app": "x"}, "ports": [{"port": 7000}]}
        address = machine.api.create("services", {"metadata": {"name": "s"}, "spec": spec})["spec"]["clusterIP"]
        reader, writer = await asyncio.wait_for(welcomed(address), 120)
        writer.write(b"busy")
        assert await reader.read(4) == b"busy"
        await machine.until("it is not ready", lambda: not machine.container("p")["ready"])

        def is_refused() -> bool:
            with contextlib.suppress(OSError), socket.create_connection((address, 7000), 5):
                return False
            return True

        await machine.until("connections are refused", is_refused)
        writer.write(b"more")
        assert await reader.read(4) == b"more"
        writer.close()


async def test_a_drain_releases_the_clients_of_services() -> None:
    """A pooler that is asked to end waits for each of its clients."""
    async with local_machine() as machine:
        machine.make_pod("p", WAITS, metadata={"labels": {"app": "x"}})
        spec = {"selector": {"app": "x"}, "ports": [{"port": 7000}]}
        address = machine.api.create("services", {"metadata": {"name": "s"}, "spec": spec})["spec"]["clusterIP"]
        _, writer = await asyncio.wait_for(welcomed(address), 120)
        await machine.agent.drain(60)
        assert "the client has gone" in await machine.logs("p")
        writer.close()


async def test_a_restart_of_localkube_rewrites_nothing() -> None:
    """An operator that watches would have to work on every object again."""
    async with local_machine() as machine:
        ready = {"exec": {"command": ["test", "-e", "etc"]}, "periodSeconds": 1}
        init = {"name": "i", "image": "test/python", "command": ["true"]}
        labels = {"app": "x"}
        machine.make_pod(
            "p", "sleep 1000", readinessProbe=ready, metadata={"labels": labels}, spec={"initContainers": [init]}
        )
        machine.make_pod("q", "exit 0", spec={"restartPolicy": "Never"})
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        machine.api.create("persistentvolumeclaims", {"metadata": {"name": "data"}, "spec": claim})
        service = {"selector": labels, "ports": [{"port": 80}], "type": "LoadBalancer"}
        machine.api.create("services", {"metadata": {"name": "s"}, "spec": service})
        await machine.until("ready", lambda: machine.container("p")["ready"])
        await machine.until(
            "endpoints", lambda: machine.api.get("endpoints", "default", "s")["subsets"][0]["addresses"]
        )
        await machine.until("done", lambda: machine.pod("q")["status"]["phase"] == "Succeeded")

        def versions() -> dict[str, str]:
            kinds = (
                "pods",
                "services",
                "endpoints",
                "persistentvolumeclaims",
                "nodes",
                "serviceaccounts",
                "namespaces",
            )
            kinds = (*kinds, "endpointslices.discovery.k8s.io", "events")
            objects = [(kind, obj["metadata"]) for kind in kinds for obj in machine.api.list(kind)]
            return {f"{kind} {meta.get('namespace')}/{meta['name']}": meta["resourceVersion"] for kind, meta in objects}

        async def quiet() -> dict[str, str]:
            """The value once nothing has changed for two probes' time."""
            while True:
                now = versions()
                await asyncio.sleep(2)
                if versions() == now:
                    return now

        before = await quiet()
        await machine.cluster.restart()
        code, _ = await machine.run("p", "true")
        assert code == 0
        assert await quiet() == before
