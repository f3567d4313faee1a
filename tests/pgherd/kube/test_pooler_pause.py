"""The operator's pause lasts as long as its step, and reaches pooler pods that start meanwhile."""

from __future__ import annotations

import asyncio
import contextlib
import socket

import aiohttp
import psycopg
import pytest

from pgherd.act.clients import Clients, PoolerPods
from pgherd.act.poolers import clients_wait
from pgherd.facts.key import Key
from pgherd.facts.poolers import GATE, LABEL, SIDECAR, Gate
from pgherd.facts.secret import Secret
from pgherd.kube.call import Call
from pgherd.kube.resources import PODS
from tests.support.host.addresses import free_address
from tests.support.host.polling import eventually, until
from tests.support.servers.pooler_pod import PASSWORD, SETUP, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("pooler-pause")]

POOLER = "acid-shop-pooler"
LOGIN = {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal(), "autocommit": True}


@pytest.fixture(scope="module")
def database():
    with running_server(18, tls=True, login="md5") as server:
        with psycopg.connect(host=server.host, port=server.port, **LOGIN) as session:
            for statement in SETUP:
                session.execute(statement)
        yield server.host, server.port


@contextlib.contextmanager
def listening_pooler(database, host):
    with pooler_pod((host, 5432), database, {}):
        eventually(lambda: socket.create_connection((host, 5432)), ignored=(OSError,)).close()
        yield


@pytest.fixture(scope="module")
def poolers(database):
    gate = Gate(POOLER, "first", free_address(), GATE)
    with listening_pooler(database, gate.address):
        yield PoolerPods(Key("default", "acid-shop"), (gate,), Secret(PASSWORD))


@pytest.fixture
async def clients(local_kube):
    async with aiohttp.ClientSession() as http:
        yield Clients(local_kube, http)


async def query(host):
    async with await psycopg.AsyncConnection.connect(host=host, **LOGIN) as session:
        return await (await session.execute("SELECT 1")).fetchone()


async def keeps_waiting(client, seconds):
    await asyncio.wait([client], timeout=seconds)
    return not client.done()


def closes_server_connections(host):
    with psycopg.connect(host=host, user="pooler", password=PASSWORD, dbname="pgbouncer", autocommit=True) as console:
        return ("server_lifetime", "0") in [row[:2] for row in console.execute("SHOW CONFIG")]


async def announce_pod(kube, name, address):
    metadata = {"name": name, "namespace": "default", "labels": {LABEL: POOLER}}
    spec = {"containers": [{"name": SIDECAR, "image": "pooler"}]}
    await kube.apply(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    path, status = f"{PODS.at('default', name).path}/status", {"status": {"podIP": address}}
    await kube.connection.fetch(Call("PATCH", path, "patch", {}, status, "application/merge-patch+json"))


@pytest.mark.long
async def test_clients_wait_for_a_step_that_outlasts_the_first_pause(clients, poolers):
    async with clients_wait(clients, poolers, seconds=20):
        client = asyncio.create_task(query(poolers.gates[0].address))
        assert await keeps_waiting(client, 24)
    assert await client == (1,)


async def test_clients_continue_if_the_step_fails(clients, poolers):
    host = poolers.gates[0].address

    async def step():
        async with clients_wait(clients, poolers):
            assert closes_server_connections(host)
            raise LookupError

    with pytest.raises(LookupError):
        await step()
    assert not closes_server_connections(host)
    assert await query(host) == (1,)


async def test_a_pod_that_starts_during_the_step_is_paused(clients, poolers, database):
    """A drained node loses its pooler pod and its primary at the same time."""
    host = free_address()
    with contextlib.ExitStack() as pods:
        async with clients_wait(clients, poolers):
            await announce_pod(clients.kube, "second", host)
            await asyncio.to_thread(pods.enter_context, listening_pooler(database, host))
            await until(lambda: closes_server_connections(host))
            client = asyncio.create_task(query(host))
            assert await keeps_waiting(client, 1)
        assert not closes_server_connections(host)
        assert await client == (1,)
