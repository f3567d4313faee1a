"""The catalogs that a pass reads from a cluster's databases, and those that it caches."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import pytest

from pgherd.act.sql import run_sql_steps
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents, LookupFacts
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown
from pgherd.observe.databases import CACHE_TTL, LISTED, Databases
from pgherd.plan.cluster import Cluster
from pgherd.plan.databases.sql_steps import CreateRole, InstallLookup
from pgherd.plan.planner import plan_cluster
from pgherd.postgres.connection import Address, Connection, connect
from tests.pgherd.plan.worlds import LEADER, STANDBY_LEADER, make_cluster
from tests.support.servers.postgresql_server import Server, running_server

UNREACHABLE = Address("127.0.0.1", "postgres", Secret("x"), port=1)
POOLER: dict[str, Any] = {"enableConnectionPooler": True}


@pytest.fixture
async def others(conn: Connection) -> AsyncIterator[None]:
    """One more database, and one whose sessions only read."""
    await conn.execute("CREATE DATABASE one_more")
    await conn.execute("CREATE DATABASE read_only")
    await conn.execute("ALTER DATABASE read_only SET default_transaction_read_only = on")
    yield
    await conn.execute("DROP DATABASE read_only")
    await conn.execute("DROP DATABASE one_more")


async def observe(databases: Databases, seen: Cluster, server: Server) -> Catalogs | Unknown:
    return await databases.observe(seen.observed, seen.context, [server.address()])


async def test_only_databases_with_desired_content_are_entered(server: Server, others: None) -> None:
    plain = await observe(Databases(), make_cluster([LEADER], spec={}), server)
    assert isinstance(plain, Catalogs)
    assert plain.contents == {}
    pooled = await observe(Databases(), make_cluster([LEADER], spec=POOLER), server)
    assert isinstance(pooled, Catalogs)
    assert pooled.contents == dict.fromkeys(("one_more", "postgres", "read_only"), Contents(LookupFacts()))


async def test_a_new_request_is_read_although_everything_was_up_to_date(server: Server) -> None:
    databases, before, after = Databases(), make_cluster([LEADER], spec={}), make_cluster([LEADER], spec=POOLER)
    databases.settle(before.observed, before.context)
    assert await observe(databases, before, server) is NOT_ASKED
    assert isinstance(await observe(databases, after, server), Catalogs)


async def test_other_data_in_the_same_pod_and_on_the_same_timeline_is_read(server: Server) -> None:
    """After the rollback of a logical upgrade, the roles that were created since the upgrade are missing."""
    databases, before = Databases(), make_cluster([LEADER], spec=POOLER)
    after = make_cluster([LEADER.but(postmaster="2026-03-02 11:59:00+00:00")], spec=POOLER)
    databases.settle(before.observed, before.context)
    assert isinstance(await observe(databases, after, server), Catalogs)


async def test_the_catalogs_are_read_when_the_leader_reports_a_change(server: Server) -> None:
    before, after = (make_cluster([LEADER.but(tags={"inspection": {"catalogs": digest}})]) for digest in "ab")
    databases = Databases()
    databases.settle(before.observed, before.context)
    assert await observe(databases, before, server) is NOT_ASKED
    assert isinstance(await observe(databases, after, server), Catalogs)


async def test_a_new_database_is_left_alone_while_a_dump_may_be_loaded(server: Server, conn: Connection) -> None:
    """The dump would fail if the schema of the lookup function already existed."""
    databases = Databases()

    async def entered(digest: str, **spec: Any) -> set[str]:
        cluster = make_cluster([LEADER.but(tags={"inspection": {"catalogs": digest}})], spec=POOLER | spec)
        return set((await observe(databases, cluster, server)).contents)

    assert await entered("a") == {"postgres"}
    await conn.execute("CREATE DATABASE loading")
    try:
        assert await entered("b") == {"postgres"}
        assert await entered("b", users={"other": []}) == {"postgres", "loading"}
    finally:
        await conn.execute("DROP DATABASE loading")


@pytest.mark.looptime
async def test_a_server_that_wrote_nothing_is_not_asked_again() -> None:
    """This holds at any age of the last read. Listed privileges are cached for a minute, others for half an hour."""
    grants = [{"role": "analyst", "database": "shop", "privileges": ["CONNECT"]}]
    for spec, believed in (({"grants": grants}, LISTED), ({}, CACHE_TTL)):
        databases = Databases()
        before = make_cluster([LEADER], spec=spec)
        wrote = make_cluster([LEADER.but(position=1001)], spec=spec)
        databases.settle(before.observed, before.context)
        await asyncio.sleep(believed - 1)
        assert await databases.observe(wrote.observed, wrote.context, [UNREACHABLE]) is NOT_ASKED
        await asyncio.sleep(2)
        assert isinstance(await databases.observe(wrote.observed, wrote.context, [UNREACHABLE]), Unknown)
        assert await databases.observe(before.observed, before.context, [UNREACHABLE]) is NOT_ASKED


@pytest.mark.system
async def test_a_read_during_a_promotion_is_not_cached() -> None:
    """The new leader is briefly in recovery. Objects requested meanwhile are created in the next pass."""
    seen, databases = make_cluster([LEADER], spec={"users": {"shop": []}}), Databases()
    with running_server(17, standby=True) as standby:
        during = await observe(databases, seen, standby)
    assert isinstance(during, Unknown)
    assert during is not NOT_ASKED
    made = plan_cluster(replace(seen, observed=replace(seen.observed, catalogs=during)))
    assert made.wait is not None
    with running_server(17) as promoted:
        after = await observe(databases, seen, promoted)
    made = plan_cluster(replace(seen, observed=replace(seen.observed, catalogs=after)))
    assert "role/shop" in [step.subject for step in made.steps if isinstance(step, CreateRole)]


async def test_members_added_by_the_minimum_get_their_roles(server: Server) -> None:
    around: dict[str, Any] = {"spec": {"numberOfInstances": 0, "users": {"shop": []}}}
    assert isinstance(
        await observe(Databases(), make_cluster([LEADER], options={"min_instances": 1}, **around), server), Catalogs
    )
    assert await observe(Databases(), make_cluster([LEADER], **around), server) is NOT_ASKED


async def test_the_databases_of_a_standby_cluster_are_those_of_its_source(server: Server) -> None:
    assert await observe(Databases(), make_cluster([STANDBY_LEADER]), server) is NOT_ASKED


async def test_database_whose_sessions_only_read_gets_the_function_too(server: Server, others: None) -> None:
    step = InstallLookup(reason="", database="read_only", schema="pooler", role="postgres")
    async with connect(server.address("read_only"), writable=True) as inside:
        assert await run_sql_steps(inside, [step]) == ()


async def test_a_read_reports_the_age_of_the_oldest_transaction(server: Server, conn: Connection) -> None:
    ages = []
    for _ in range(2):
        seen = await observe(Databases(), make_cluster([LEADER], spec={}), server)
        assert isinstance(seen, Catalogs)
        ages.append(seen.transaction_id_age or 0)
        for _ in range(50):
            await conn.execute("SELECT txid_current()")
    assert ages[1] >= ages[0] + 50


async def test_multixact_members_count_towards_that_age(server: Server, conn: Connection) -> None:
    """Empty files stand in for 52 million members."""
    await conn.execute("COPY (SELECT WHERE false) TO PROGRAM 'cd pg_multixact/members && touch $(seq 1000 1999)'")
    seen = await observe(Databases(), make_cluster([LEADER], spec={}), server)
    await conn.execute("COPY (SELECT WHERE false) TO PROGRAM 'rm pg_multixact/members/1???'")
    assert isinstance(seen, Catalogs)
    is_counted = seen.transaction_id_age == pytest.approx(2**31 * 1000 / 82040, rel=0.01)
    assert is_counted == (conn.info.server_version < 190000)
