"""Verifiers that the server stores are recognized, regardless of who created them."""

from __future__ import annotations

import psycopg
import pytest
from psycopg import sql

from pgherd.act.sql import run_sql_step
from pgherd.facts.databases.verifiers import MD5, SCRAM, Verifier, method_of
from pgherd.facts.secret import Secret
from pgherd.plan.databases.sql_steps import CreateRole
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection, fetch
from pgherd.postgres.passwords import draw_password, make_verifier
from tests.support.servers.postgresql_server import Server

PASSWORDS = [
    "plain",
    "with 'quotes' \\ and \"double\"",
    "Ünïcödé",
    "soft\u00adhyphen and \u00a0 no-break space",
    "ﬁ ligature ①",
    "Ⅸ",
    "\u0627\u0628",  # right to left
    "\u0627a",  # mixed directions: cannot be prepared, used as it is
    "bell \a",  # prohibited: used as it is
    "\u0221",  # unassigned in Unicode 3.2: used as it is
    "\u00ad",  # nothing is left after preparation
    "\ufcf4",  # its parts would be refused for their direction, it is not
    "a\u2137",
]


@pytest.mark.parametrize("method", [SCRAM, MD5])
@pytest.mark.parametrize("password", PASSWORDS, ids=ascii)
async def test_verifier_made_by_the_server(conn: Connection, method: str, password: str) -> None:
    await conn.execute("DROP ROLE IF EXISTS judged")
    await conn.execute(sql.SQL("SET password_encryption = {}").format(sql.Literal(method)))
    await conn.execute(sql.SQL("CREATE ROLE judged PASSWORD {}").format(sql.Literal(password)))
    verifier = (await read_catalogs(conn, ["judged"])).roles["judged"].verifier
    assert verifier is not None
    assert verifier.method == method
    assert verifier.matches("judged", Secret(password))
    assert not verifier.matches("judged", Secret(password + "x"))
    assert verifier.matches("other", Secret(password)) == (method == SCRAM)


@pytest.mark.parametrize("method", [SCRAM, MD5])
async def test_verifier_made_here(conn: Connection, server: Server, method: str) -> None:
    password = draw_password()
    made = await make_verifier("guest", password, method)
    assert method_of(made.reveal()) == method
    assert Verifier(made.reveal()).matches("guest", password)
    await conn.execute("DROP ROLE IF EXISTS guest")
    await conn.execute(sql.SQL("CREATE ROLE guest LOGIN PASSWORD {}").format(sql.Literal(made.reveal())))
    stored = (await read_catalogs(conn, ["guest"])).roles["guest"].verifier
    assert stored == Verifier(made.reveal())
    if method == SCRAM:  # the servers of these tests do not accept md5
        async with await psycopg.AsyncConnection.connect(
            host=server.host, port=server.port, user="guest", dbname="postgres", password=password.reveal()
        ) as login:
            assert (await (await login.execute("SELECT current_user")).fetchone()) == ("guest",)


@pytest.mark.parametrize("password", PASSWORDS, ids=ascii)
async def test_any_password_that_is_prepared_here_lets_its_role_in(
    conn: Connection, server: Server, password: str
) -> None:
    """The server and libpq each apply SASLprep themselves."""
    made = (await make_verifier("guest", Secret(password), SCRAM)).reveal()
    await conn.execute("DROP ROLE IF EXISTS guest")
    await conn.execute(sql.SQL("CREATE ROLE guest LOGIN PASSWORD {}").format(sql.Literal(made)))
    async with await psycopg.AsyncConnection.connect(
        host=server.host, port=server.port, user="guest", dbname="postgres", password=password
    ) as login:
        assert (await (await login.execute("SELECT current_user")).fetchone()) == ("guest",)


async def test_the_iterations_are_those_of_the_server(conn: Connection, server: Server) -> None:
    if server.major >= 16:
        await conn.execute("SET scram_iterations = 5000")
    await conn.execute("DROP ROLE IF EXISTS guest")
    await run_sql_step(conn, CreateRole(reason="", role="guest", password=draw_password(), method=SCRAM))
    [(stored,)] = await fetch(conn, "SELECT rolpassword FROM pg_authid WHERE rolname = 'guest'")
    assert stored.startswith(f"SCRAM-SHA-256${5000 if server.major >= 16 else 4096}:")
    await conn.execute("DROP ROLE guest")
    await conn.execute("RESET ALL")


def test_a_password_that_is_a_verifier_must_be_equal() -> None:
    text = "md5" + "0" * 32
    assert Verifier(text).matches("anyone", Secret(text))
    assert not Verifier(text).matches("anyone", Secret("md5" + "1" * 32))


@pytest.mark.parametrize("text", ["", "SCRAM-SHA-256$", "SCRAM-SHA-256$0:AAAA$" + "A" * 44 + ":" + "A" * 44, "garbage"])
def test_an_invalid_verifier_matches_nothing(text: str) -> None:
    assert not Verifier(text).matches("anyone", Secret("garbage!"))


def test_verifiers_are_not_shown() -> None:
    assert "0000" not in f"{Verifier('md5' + '0' * 32)!r}{Verifier('md5' + '0' * 32)}"


def test_generated_passwords() -> None:
    drawn = {draw_password().reveal() for _ in range(100)}
    assert len(drawn) == 100
    assert all(len(password) == 64 and password.isalnum() and password.isascii() for password in drawn)
