"""Steps in several databases of one section: a database that refuses connections does not block the others."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import aiohttp
import pytest
import yaml

from pgherd.act.clients import Clients, Target
from pgherd.act.databases import SqlRun
from pgherd.act.executor import act
from pgherd.act.outcome import Failure, LeftOut
from pgherd.act.sql import TimeSlice, run_sql_step
from pgherd.errors import DatabaseError
from pgherd.facts.databases.verifiers import SCRAM
from pgherd.facts.key import Key
from pgherd.kube.client import connect as connect_kube
from pgherd.plan.databases.sql_steps import CreateDatabase, CreateRole, InstallLookup, SqlStep
from pgherd.plan.plan import Plan, Section
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Step
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import Connection, connect, fetch
from tests.pgherd.plan.worlds import LEADER, make_cluster
from tests.support.servers.postgresql_server import Server

NOWHERE = {
    "apiVersion": "v1",
    "kind": "Config",
    "current-context": "nowhere",
    "contexts": [{"name": "nowhere", "context": {"cluster": "nowhere", "user": "nobody"}}],
    "clusters": [{"name": "nowhere", "cluster": {"server": "http://127.0.0.1:9"}}],
    "users": [{"name": "nobody", "user": {"token": "x"}}],
}


@pytest.fixture
async def clients(tmp_path: Path) -> AsyncIterator[Clients]:
    """No API server is needed: nothing but SQL is asked for."""
    (tmp_path / "kubeconfig").write_text(yaml.safe_dump(NOWHERE))
    kube = await connect_kube(tmp_path / "kubeconfig")
    async with aiohttp.ClientSession() as http:
        yield Clients(kube, http)
    await kube.close()


async def test_a_refused_role_blocks_only_its_own_database(server: Server, conn: Connection, clients: Clients) -> None:
    spec = {"users": {"bad": [], "shop": []}, "databases": {"bad": "bad", "shop": "shop"}}
    seen = make_cluster([LEADER], spec=spec)
    catalogs = await read_catalogs(conn, ["bad", "shop"])
    made = plan_cluster(replace(seen, observed=replace(seen.observed, catalogs=catalogs)))
    statements = tuple(
        replace(section, steps=tuple(_reserved(step) for step in section.steps if _is_about(step, "bad", "shop")))
        for section in made.sections
    )
    begun: list[Step] = []
    try:
        outcome = await act(replace(made, sections=statements), clients, Target(server.address()), begun.append)
        assert [step.subject for step in outcome.done] == ["role/shop", "database/shop"]
        assert [item.step.subject for item in outcome.left_out] == ["database/bad"]
        assert outcome.failed.keys() == {"roles"}
        assert 'role name "pg_bad" is reserved' in str(outcome.failed["roles"][0])
        assert list(outcome.waiting) == ["waiting for role/pg_bad: create database/bad, owner pg_bad"]
        assert "database/bad" not in [step.subject for step in begun]
        after = await read_catalogs(conn, [])
        # Before PostgreSQL 15, the owner gets it only after its schema public was closed.
        assert after.databases["shop"].owner == "shop" if after.major >= 15 else after.awaits_initialization("shop")
    finally:
        await conn.execute("DROP DATABASE IF EXISTS shop")
        await conn.execute("DROP ROLE IF EXISTS shop")


def _reserved(step: Step) -> Step:
    """Give the role ``bad`` a name that the server refuses. The planner would skip such a role."""
    return replace(step, **{name: "pg_bad" for name in ("role", "owner") if getattr(step, name, "") == "bad"})


def _is_about(step: Step, *names: str) -> bool:
    return isinstance(step, SqlStep) and step.subject.partition("/")[2] in names


async def test_a_long_run_continues_in_the_next_pass(server: Server, conn: Connection, clients: Clients) -> None:
    """Time is up at once. A failure is no progress, and later sections keep their place in the order."""
    roles = [CreateRole(reason="", role=name, method=SCRAM) for name in ("pg_bad", "first", "second")]
    run = SqlRun(clients, Target(server.address()), lambda step: None, time_slice=TimeSlice(0))
    try:
        failed, postponed = await run.run(roles)
        assert (type(failed), failed.step) == (Failure, roles[0])
        assert postponed == LeftOut(roles[2], "the next pass")
        database = CreateDatabase(reason="", database="later", owner="second")
        assert await run.run([database]) == (LeftOut(database, "the next pass"),)
        assert (await read_catalogs(conn, ["first", "second"])).roles.keys() == {"first"}
    finally:
        await conn.execute("DROP ROLE IF EXISTS first, second")


@pytest.mark.long  # PostgreSQL waits five seconds for the client
async def test_a_client_in_template1_is_named_with_a_fix(server: Server, conn: Connection) -> None:
    step = CreateDatabase(reason="", database="later", owner="postgres")
    async with connect(replace(server.address(), database="template1", application="pgAdmin")):
        with pytest.raises(DatabaseError, match=r"client is in it: postgres from 127\S+ \(pgAdmin\)") as caught:
            await run_sql_step(conn, step)
        await conn.execute(str(caught.value).partition("or run: ")[2].encode())
        await run_sql_step(conn, step)
    await conn.execute("DROP DATABASE later")


async def test_an_unreachable_server_is_tried_once_and_blocks_everything(clients: Clients) -> None:
    steps = [CreateRole(reason="", role=name, method=SCRAM) for name in ("first", "second")]
    plan = Plan(Key("default", "acid-demo"), (Section("roles", (steps[0],)), Section("databases", (steps[1],))))
    outcome = await act(plan, clients, Target(), lambda step: None)
    assert outcome.failed.keys() == {"roles"}
    assert [(item.step, item.missing) for item in outcome.left_out] == [(steps[1], "PostgreSQL")]


async def test_each_step_runs_in_its_database(server: Server, conn: Connection, clients: Clients) -> None:
    databases = ("first", "absent", "last")
    steps: tuple[SqlStep, ...] = tuple(
        InstallLookup(reason="", database=name, schema="pooler", role="postgres") for name in databases
    )
    await conn.execute("CREATE DATABASE first")
    await conn.execute("CREATE DATABASE last")
    begun: list[Step] = []
    plan = Plan(Key("default", "acid-demo"), (Section("pooler lookup", steps),))
    outcome = await act(plan, clients, Target(server.address()), begun.append)
    try:
        assert outcome.done == (steps[0], steps[2])
        assert begun == [steps[0], steps[2]]
        (failure,) = outcome.failed["pooler lookup"]
        assert failure.step == steps[1]
        assert "absent" in str(failure.error)
        for name in ("first", "last"):
            async with connect(server.address(name)) as inside:
                found = await fetch(inside, "SELECT to_regprocedure('pooler.user_lookup(text)') IS NOT NULL")
                assert found == [(True,)]
        assert await fetch(conn, "SELECT to_regnamespace('pooler') IS NULL") == [(True,)]
    finally:
        await conn.execute("DROP DATABASE first")
        await conn.execute("DROP DATABASE last")
