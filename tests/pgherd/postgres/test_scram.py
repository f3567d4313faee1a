"""A server chooses the cost of a login, but not where the operator pays it, nor without a limit."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from pgherd.act.sql import run_sql_step
from pgherd.errors import DatabaseError
from pgherd.facts.databases.verifiers import SCRAM, new_verifier
from pgherd.facts.secret import Secret
from pgherd.plan.databases.sql_steps import CreateRole
from pgherd.postgres.connection import Address, Connection, connect, fetch
from tests.support.servers.postgresql_server import Server, running_server

PASSWORD = Secret("of the role")
ABSURD = Secret(f"SCRAM-SHA-256$30000000:c2FsdA==${'A' * 43}=:{'A' * 43}=")


@pytest.fixture
async def login(server: Server, conn: Connection) -> AsyncIterator[Address]:
    await conn.execute("CREATE ROLE costly LOGIN SUPERUSER")
    yield replace(server.address(), user="costly", password=PASSWORD)
    await conn.execute("DROP ROLE costly")


async def store(conn: Connection, verifier: Secret) -> None:
    """ALTER ROLE would make the server compute all iterations, to check for an empty password."""
    await conn.execute("UPDATE pg_authid SET rolpassword = %s WHERE rolname = 'costly'", (verifier.reveal(),))


async def user_of(address: Address) -> str:
    async with connect(address) as conn:
        return str((await fetch(conn, "SELECT current_user"))[0][0])


async def test_many_iterations_are_computed_once_and_outside_the_event_loop(conn: Connection, login: Address) -> None:
    before = time.thread_time()
    await store(conn, new_verifier("costly", PASSWORD, SCRAM, f"salt {login.port}".encode(), 600_000))
    one_hash, in_loop = time.thread_time() - before, time.thread_time()
    assert await user_of(login) == "costly"
    assert time.thread_time() - in_loop < one_hash / 2
    in_process = time.process_time()
    assert await user_of(replace(login, database="template1")) == "costly"
    assert time.process_time() - in_process < one_hash / 2


async def test_an_absurd_number_is_refused_with_the_fix(conn: Connection, login: Address) -> None:
    await store(conn, ABSURD)
    with pytest.raises(DatabaseError, match=r"costly.*30,000,000 SCRAM iterations.*20,000,000.*To fix") as caught:
        await user_of(login)
    assert caught.value.sqlstate != "28P01", "the operator would set the password again, at the same cost"


async def test_no_password_is_hashed_for_an_absurd_setting(server: Server, conn: Connection) -> None:
    if server.major < 16:
        pytest.skip("scram_iterations exists since PostgreSQL 16")
    await conn.execute("SET scram_iterations = 2000000000")
    with pytest.raises(DatabaseError, match="2,000,000,000 SCRAM iterations"):
        await run_sql_step(conn, CreateRole(reason="a test", role="new", flags=(), password=PASSWORD, method=SCRAM))


async def test_a_new_salt_is_no_wrong_password(conn: Connection, login: Address) -> None:
    for salt in (b"first", b"second"):
        await store(conn, new_verifier("costly", PASSWORD, SCRAM, salt, 4096))
        assert await user_of(login) == "costly"


@pytest.mark.system
async def test_asking_for_the_salt_leaves_nothing_in_the_log() -> None:
    with running_server(17, tls=True, login="md5") as server:
        written = server.log.stat().st_size
        address = replace(server.address(), sslmode="require")
        async with connect(address) as conn:
            await conn.execute("SET password_encryption = md5; CREATE ROLE old LOGIN SUPERUSER PASSWORD 'of the role'")
            assert await user_of(replace(address, user="old", password=PASSWORD)) == "old"
            assert await user_of(replace(address, host=f"{server.host},{server.host}")) == "postgres"
            others = "SELECT FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
            while await fetch(conn, others):  # noqa: ASYNC110 - the server is polled
                await asyncio.sleep(0.01)
        assert not re.findall(
            rb"(?:LOG|FATAL|ERROR):  (?!statement|execute|duration).*", server.log.read_bytes()[written:]
        )
