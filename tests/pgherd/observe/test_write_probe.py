"""The write pauses that the probe reports for a real server."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from pgherd.facts.secret import Secret
from pgherd.observe import write_probe
from pgherd.observe.write_probe import SLOW, WriteProbe
from pgherd.postgres.connection import Address, connect, fetch
from tests.support.host.addresses import free_port
from tests.support.host.polling import PATIENCE, until
from tests.support.servers.postgresql_server import running_server

pytestmark = pytest.mark.system

LONG = 2 * SLOW


async def test_a_pause_counts_from_the_start_if_the_first_commit_is_on_the_new_primary():
    with running_server(18, standby=True) as server:
        probe = WriteProbe(lambda: [server.address()])
        await asyncio.sleep(LONG)
        async with connect(server.address()) as conn:
            await conn.execute("SELECT pg_promote()")
            await until_two_more_commits(conn)
        assert probe.stop() >= LONG


async def test_a_commit_that_still_waits_for_its_standby_counts():
    with running_server(18) as server:
        probe = WriteProbe(lambda: [server.address()])
        async with connect(server.address()) as conn:
            await until_two_more_commits(conn)
            await conn.execute("ALTER SYSTEM SET synchronous_standby_names = absent")
            await conn.execute("SELECT pg_reload_conf()")
            await until(lambda: fetch(conn, "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"))
            await asyncio.sleep(LONG)
            assert probe.stop() >= LONG


async def test_a_member_that_stays_down_is_tried_less_often():
    connections = []

    def refuse(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.append(None)
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as listener:
        address = Address(host="127.0.0.1", port=listener.sockets[0].getsockname()[1], user="app", password=Secret("x"))
        probe = WriteProbe(lambda: [address])
        await asyncio.sleep(3)
        assert probe.stop() is None
    assert 0 < len(connections) < 160, "each attempt makes two, so fifty attempts a second would make 300"


async def test_a_step_waits_for_the_first_commit_but_not_for_a_member_that_is_down(monkeypatch):
    monkeypatch.setattr(write_probe, "START_WITHIN", 2 * PATIENCE)
    monkeypatch.setattr(write_probe, "CONNECT_TIMEOUT", int(PATIENCE))
    with running_server(18) as server:
        for address, is_up in (
            (server.address(), True),
            (replace(server.address(), port=free_port(server.host)), False),
        ):
            probe = WriteProbe(lambda address=address: [address])
            await asyncio.wait_for(probe.tried(address.host), PATIENCE)
            assert (probe.stop() is not None) == is_up


async def until_two_more_commits(conn):
    """Only the probe writes. It has seen the answer to its first commit when it begins the second."""
    query = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text::int8"
    [(first,)] = await fetch(conn, query)

    async def committed():
        [(now,)] = await fetch(conn, query)
        return now >= first + 2

    await until(committed)
