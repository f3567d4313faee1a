"""A personal login on real servers: created, renewed with fewer privileges, and expired."""

from __future__ import annotations

from dataclasses import replace

import psycopg
import pytest

from pgherd.act.sql import run_sql_step
from pgherd.facts.databases.verifiers import SCRAM
from pgherd.plan.databases.sql_steps import GiveLogin
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection, connect
from pgherd.postgres.passwords import draw_password, make_verifier
from tests.support.servers.postgresql_server import Server

ROLE = "login:ann@example.org"


async def test_a_login_begins_and_ends(conn: Connection, server: Server) -> None:
    password = draw_password()
    verifier = await make_verifier("", password, SCRAM)
    address = replace(server.address(), user=ROLE, password=password)
    await conn.execute("CREATE ROLE team_admin")
    step = GiveLogin(
        reason="",
        role=ROLE,
        verifier=verifier,
        until="2099-01-01T00:00:00Z",
        superuser=True,
        group="team_admin",
        settings=(("log_statement", "all"),),
    )
    try:
        earlier = len(server.log.read_text())
        await run_sql_step(conn, step)
        assert "SCRAM-SHA-256$" not in server.log.read_text()[earlier:]
        async with connect(address) as session:
            assert await (await session.execute("SELECT current_user::text")).fetchone() == (ROLE,)
        await run_sql_step(conn, replace(step, superuser=False, group="", taken="team_admin"))
        role = (await read_catalogs(conn, [ROLE])).roles[ROLE]
        assert (role.flags, role.member_of, role.settings) == ({"INHERIT", "LOGIN"}, (), {"log_statement": "all"})
        await run_sql_step(conn, replace(step, until="2001-01-01T00:00:00Z"))
        with pytest.raises(Exception, match="password authentication failed"):
            async with connect(address):
                pass
    finally:
        await conn.execute(psycopg.sql.SQL("DROP ROLE IF EXISTS team_admin, {}").format(psycopg.sql.Identifier(ROLE)))
