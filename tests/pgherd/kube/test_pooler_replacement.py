"""No client of a pooler reaches a server that is being replaced, however long that server takes to stop."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from dataclasses import dataclass, replace

import aiohttp
import psycopg
import pytest

from pgherd.act.clients import Clients, PoolerPods, Target
from pgherd.act.executor import interrupt
from pgherd.act.poolers import LONG, clients_wait
from pgherd.act.waiting import STOPS_WITHIN
from pgherd.errors import PgherdError, Unreachable
from pgherd.facts.key import Key
from pgherd.facts.poolers import GATE, Gate
from pgherd.facts.secret import Secret
from pgherd.kube.resources import CONFIG_MAPS
from pgherd.plan.operations.steps import NameData
from tests.support.host.addresses import free_address
from tests.support.host.polling import eventually, until
from tests.support.host.releases import VERSION_0_4
from tests.support.servers.pooler_pod import PASSWORD, SETUP, pooler_pod
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server
from tests.support.servers.server_control import pg_ctl

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("pooler-replacement")]

LOGIN = {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal(), "autocommit": True}
IDENTIFIER = "SELECT system_identifier::text FROM pg_control_system()"
CLUSTER = Key("default", "acid-shop")
BEFORE_THE_LIMIT = LONG / 2


@dataclass(frozen=True)
class Data:
    server: Server
    identifier: str

    @contextlib.contextmanager
    def serving(self):
        pg_ctl(self.server, "restart")
        try:
            yield
        finally:
            pg_ctl(self.server, "stop")


@contextlib.contextmanager
def stopped_server(address):
    with running_server(18, {"listen_addresses": address, "port": "5432"}, tls=True, login="md5") as server:
        with psycopg.connect(host=address, **LOGIN) as session:
            session.execute(";".join(SETUP))
            (identifier,) = session.execute(IDENTIFIER).fetchone()
        pg_ctl(server, "stop")
        yield Data(server, identifier)


@pytest.fixture(scope="module")
def current():
    with stopped_server(free_address()) as data:
        yield data


@pytest.fixture(scope="module")
def previous(current):
    with stopped_server(current.server.host) as data:
        yield data


@pytest.fixture
async def clients(local_kube):
    async with aiohttp.ClientSession() as http:
        yield Clients(local_kube, http)


@contextlib.contextmanager
def poolers_of(data, *commits, writable="true"):
    """Start one pod for each commit. An empty one means this checkout."""
    gates = tuple(Gate("acid-shop-pooler", commit or "new", free_address(), GATE) for commit in commits)
    variables = {"CONNECTION_POOLER_WRITABLE": writable}
    with contextlib.ExitStack() as pods:
        for gate, commit in zip(gates, commits, strict=True):
            address = (gate.address, 5432)
            pods.enter_context(pooler_pod(address, (data.server.host, 5432), variables, commit=commit))
            eventually(lambda address=address: socket.create_connection(address), ignored=(OSError,)).close()
        yield PoolerPods(CLUSTER, gates, Secret(PASSWORD))


def ask_through(poolers):
    """Start one client of each pod. It returns the system identifier of the server that it has reached."""

    async def client(host):
        async with await psycopg.AsyncConnection.connect(host=host, **LOGIN) as session:
            (identifier,) = await (await session.execute(IDENTIFIER)).fetchone()
            return identifier

    return [asyncio.create_task(client(gate.address)) for gate in poolers.gates]


async def answers(queries, seconds=BEFORE_THE_LIMIT):
    done, _ = await asyncio.wait(queries, timeout=seconds)
    return [query.result() for query in done]


def switch_to(data):
    patch = {"metadata": {"annotations": {"initialize": data.identifier}}}
    place = {"kind": "ConfigMap", "namespace": CLUSTER.namespace, "name": f"{CLUSTER.name}-config"}
    return NameData(reason="", patch=patch, what="", version="18", addresses=(data.server.host,), **place)


async def begin_rollback(clients, poolers, data):
    """Return the operator's task, once the members have been told to switch."""
    step = switch_to(data)
    stored = CONFIG_MAPS.at(step.namespace, step.name)
    await clients.kube.delete(stored)
    metadata = {"name": step.name, "namespace": step.namespace}
    await clients.kube.create(CONFIG_MAPS, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})

    async def run():
        with clients.running.of(step):
            await interrupt(clients, Target(poolers=poolers), step)

    operator = asyncio.create_task(run())

    async def is_published():
        return "initialize" in (await clients.kube.get(stored)).metadata.annotations

    await until(is_published)
    return operator


@pytest.mark.long
async def test_clients_wait_for_a_server_that_is_slow_to_stop(clients, current, previous):
    with poolers_of(current, "", VERSION_0_4) as poolers:
        with current.serving():
            operator = await begin_rollback(clients, poolers, previous)
            queries = ask_through(poolers)
            assert await answers(queries, STOPS_WITHIN + 3) == []
        assert await answers(queries, 2) == []
        with previous.serving():
            assert await answers(queries) == [previous.identifier] * 2
            await operator


async def test_the_pooler_waits_for_the_right_data_without_the_operator(clients, current, previous):
    with poolers_of(current, "") as poolers:
        with current.serving():
            operator = await begin_rollback(clients, poolers, previous)
            queries = ask_through(poolers)
            assert await answers(queries, 1) == []
            operator.cancel()
            assert await answers(queries, 1) == []
        with current.serving():
            assert await answers(queries, 1) == []
        with previous.serving():
            assert await answers(queries) == [previous.identifier]


async def test_a_step_that_is_given_up_leaves_its_clients_to_any_server(clients, current, previous):
    with poolers_of(current, "") as poolers:
        with current.serving():
            operator = await begin_rollback(clients, poolers, previous)
            queries = ask_through(poolers)
        clients.running.give_up("its member is gone")
        with pytest.raises(Unreachable, match="stopped waiting, because its member is gone"):
            await asyncio.wait_for(operator, BEFORE_THE_LIMIT)
        with current.serving():
            assert await answers(queries) == [current.identifier]


async def test_a_repeated_or_failed_step_leaves_no_pause(clients, current, previous):
    with poolers_of(current, "") as poolers, current.serving():
        await asyncio.wait_for(await begin_rollback(clients, poolers, current), BEFORE_THE_LIMIT)
        assert await answers(ask_through(poolers)) == [current.identifier]
        without_writers = replace(switch_to(previous), writers=())
        with pytest.raises(PgherdError, match="no member runs"):
            await asyncio.wait_for(interrupt(clients, Target(poolers=poolers), without_writers), BEFORE_THE_LIMIT)
        assert await answers(ask_through(poolers)) == [current.identifier]


async def test_the_pause_of_a_standby_cluster_ends_with_its_step(clients):
    with stopped_server(free_address()) as standby:
        standby.server.log.with_name("data").joinpath("standby.signal").touch()
        with standby.serving(), poolers_of(standby, "", VERSION_0_4, writable="false") as poolers:
            async with asyncio.timeout(BEFORE_THE_LIMIT), clients_wait(clients, poolers, LONG):
                queries = ask_through(poolers)
                assert await answers(queries, 0.5) == []
            assert await answers(queries) == [standby.identifier] * 2
