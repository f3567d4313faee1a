"""Logins that fail tell "no answer" from "no", and no error shows a secret."""

from __future__ import annotations

import asyncio
import os
import signal
import traceback
from dataclasses import replace
from datetime import timedelta

import pytest
from psycopg import errors, sql

from pgherd.certificates import AUTHORITY, make_pair
from pgherd.errors import DatabaseError, Unreachable
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.secret import Secret
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Address, Connection, connect, execute_together, fetch
from tests.support.host.addresses import free_port
from tests.support.servers.postgresql_server import Server, running_server


async def test_a_closed_port() -> None:
    address = Server(16, "127.0.0.1", free_port("127.0.0.1"), log=None).address()  # type: ignore[arg-type]
    with pytest.raises(Unreachable, match="refused"):
        async with connect(address):
            pass


async def test_wrong_password_is_a_refusal_without_the_password(server: Server) -> None:
    wrong = Secret("not-this-one")
    with pytest.raises(DatabaseError, match="login refused") as caught:
        async with connect(replace(server.address(), password=wrong)):
            pass
    assert caught.value.sqlstate == "28P01"
    assert wrong.reveal() not in str(caught.value)
    assert wrong.reveal() not in repr(replace(server.address(), password=wrong))


async def test_unknown_database_is_a_refusal(server: Server) -> None:
    with pytest.raises(DatabaseError, match='database "nowhere" does not exist'):
        async with connect(server.address("nowhere")):
            pass


async def test_required_encryption_is_not_given_up(server: Server) -> None:
    with pytest.raises(Unreachable, match="SSL"):
        async with connect(replace(server.address(), sslmode="require")):
            pass


async def test_error_of_a_statement_does_not_quote_the_statement(server: Server) -> None:
    secret = Secret("hush-hush")
    with pytest.raises(DatabaseError) as caught:
        async with connect(server.address()) as conn:
            await conn.execute(sql.SQL("SELECT {} FROM nowhere").format(secret.reveal()))
    assert caught.value.sqlstate == "42P01"
    assert secret.reveal() not in "".join(traceback.format_exception(caught.value))


async def test_a_connection_that_ends_is_unreachable(server: Server, conn: Connection) -> None:
    async def killed() -> None:
        async with connect(server.address()) as other:
            (pid,) = (await fetch(other, "SELECT pg_backend_pid()"))[0]
            await conn.execute("SELECT pg_terminate_backend(%s)", (pid,))
            await other.execute("SELECT 1")

    with pytest.raises(Unreachable):
        await killed()


@pytest.mark.system
async def test_a_hung_server_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    async def stopped(server: Server) -> None:
        async with connect(server.address()) as conn:
            ((pid,),) = await fetch(conn, "SELECT pg_backend_pid()")
            os.kill(pid, signal.SIGSTOP)
            try:
                await fetch(conn, "SELECT 1")
            finally:
                os.kill(pid, signal.SIGCONT)

    monkeypatch.setattr("pgherd.postgres.connection.ANSWER_WITHIN", 0.5)
    with running_server(17) as server, pytest.raises(Unreachable, match="connection lost"):
        async with asyncio.timeout(60):
            await stopped(server)


@pytest.mark.parametrize("ending", [asyncio.CancelledError, Unreachable])
async def test_an_abandoned_login_closes_its_socket(ending) -> None:
    """The first connection asks for the salt, and is refused. The second is libpq's, and gets no answer."""
    clients = asyncio.Queue()
    async with await asyncio.start_server(lambda *streams: clients.put_nowait(streams), "127.0.0.1") as listener:
        address = Address("127.0.0.1", "postgres", Secret("secret"), port=listener.sockets[0].getsockname()[1])
        login = asyncio.create_task(connect(address, timeout=2 if ending is Unreachable else 600).__aenter__())
        (await clients.get())[1].close()
        reader, writer = await clients.get()
        await reader.readexactly(8)
        if ending is asyncio.CancelledError:
            login.cancel()
        with pytest.raises(ending) as kept_alive:
            await login
        assert await asyncio.wait_for(reader.read(), 30) == b"", kept_alive
        writer.close()


async def test_grouped_statements_are_one_transaction(conn: Connection) -> None:
    texts = ("CREATE ROLE first", "ALTER ROLE missing LOGIN", "CREATE ROLE last")
    with pytest.raises(errors.UndefinedObject, match="missing"):
        await execute_together(conn, (text.encode() for text in texts))
    assert await fetch(conn, "SELECT rolname FROM pg_roles WHERE rolname IN ('first', 'last')") == []


async def test_settings_of_the_session(conn: Connection) -> None:
    rows = await fetch(
        conn,
        "SELECT name, setting FROM pg_settings WHERE name = ANY (%s) ORDER BY name",
        [
            "search_path",
            "session_replication_role",
            "synchronous_commit",
            "statement_timeout",
            "lock_timeout",
            "application_name",
        ],
    )
    assert dict(rows) == {
        "application_name": "pgherd",
        "lock_timeout": "10000",
        "search_path": "pg_catalog,pg_temp",
        "session_replication_role": "replica",
        "statement_timeout": "60000",
        "synchronous_commit": "local",
    }


@pytest.mark.system
async def test_self_signed_certificate_is_encryption_enough() -> None:
    with running_server(17, tls=True) as server:
        async with connect(replace(server.address(), sslmode="require")) as conn:
            assert await fetch(conn, "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()") == [(True,)]


@pytest.mark.system
async def test_an_unverified_server_receives_no_credentials() -> None:
    with running_server(17, tls=True) as server:
        identity = ServerIdentity("self-signed", (server.log.parent / "data" / "server.crt").read_text())
        async with connect(replace(server.address(), identity=identity)) as conn:
            assert await fetch(conn, "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()") == [(True,)]
            await conn.cancel_safe()  # it makes a second connection, and verifies the server again
        stranger = await make_pair("self-signed", AUTHORITY, timedelta(days=1))
        for other in (replace(identity, name="db"), replace(identity, authorities=stranger.certificate)):
            with pytest.raises(Unreachable, match="certificate"):
                async with connect(replace(server.address(), identity=other)):
                    pass


@pytest.mark.system
async def test_a_standby_can_be_read_and_is_not_writable() -> None:
    with running_server(17, standby=True) as server:
        async with connect(server.address()) as conn:
            assert set((await read_catalogs(conn, ["postgres"])).roles) == {"postgres"}
        with pytest.raises(Unreachable, match="read-only"):
            async with connect(server.address(), writable=True):
                pass


async def test_a_value_that_cannot_be_sent_is_no_lost_connection(server: Server) -> None:
    with pytest.raises(DatabaseError, match="cannot be sent") as caught:
        async with connect(server.address()) as conn:
            await fetch(conn, "SELECT %s::text", "a\0b")
    assert "a\0b" not in str(caught.value)


async def test_a_cleartext_password_is_sent_only_where_the_rules_ask_for_it() -> None:
    with running_server(16, login="password") as server:
        with pytest.raises(DatabaseError, match=r"clear text, but the access rules do not\. To fix: .*pg_hba"):
            async with connect(server.address()):
                pass
        async with connect(replace(server.address(), allows_cleartext=True)) as connection:
            assert await fetch(connection, "SELECT 1") == [(1,)]
