"""The operator's figures for slots and sequences. One that was not read completely never looks harmless."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from pgdiagnosis.dangers.sequence_queries import PAGE
from pgdiagnosis.dangers.slots import NOTABLE
from pgherd.controllers.surveys import SEQUENCES, SLOTS, Figure, Surveys, Target
from pgherd.facts.key import Key
from pgherd.observe.dangers import SPARE
from pgherd.plan.plan import Plan
from pgherd.planning.passes import PlannedPass
from pgherd.server.cluster_metrics import cluster_families
from pgherd.server.cluster_readings import Reading
from tests.pgdiagnosis.dangers.databases import Database
from tests.pgdiagnosis.dangers.slots import age_wal, drop_all, logical, physical, write_wal
from tests.pgherd.plan.worlds import LEADER, STANDBY_LEADER, STARTING, make_cluster

KEY = Key("shop", "acid-a")
RATIO, BYTES, UNREAD = (
    f"pgherd_cluster_{name}" for name in ("sequence_used_ratio", "stalled_slot_bytes", "unread_seconds")
)


@pytest.fixture
def surveys(database: Database) -> Iterator[Surveys]:
    yield Surveys(targets={KEY: Target(database.server.address(), is_standby=False)})
    drop_all(database)


async def scraped(surveys: Surveys) -> dict[str, float]:
    """Survey, and return the values by metric. The time that a kind is unread has the kind's name."""
    await surveys.survey(KEY)
    families = cluster_families([Reading(KEY, 1, {}, 0, 0, None, surveyed=surveys.figures[KEY])])
    samples = (one for family in families if family.name in (RATIO, BYTES, UNREAD) for one in family.samples)
    return {sample.labels.get("kind", sample.name): sample.value for sample in samples}


@pytest.mark.system
async def test_figures(database: Database, surveys: Surveys) -> None:
    database.run(physical("acid_a_1"), logical("cdc"))
    write_wal(database)
    assert await scraped(surveys) == {RATIO: 0, BYTES: 0, SLOTS: 0, SEQUENCES: 0}
    database.run(";".join(f"CREATE SEQUENCE s{n}" for n in range(PAGE)), "CREATE SEQUENCE s MAXVALUE 101 START 91")
    age_wal(database, 24)
    found = await scraped(surveys)
    assert (found[RATIO], found[BYTES] >= NOTABLE) == (0.9, True)
    database.run("SELECT pg_drop_replication_slot('cdc')", "ALTER SEQUENCE s MAXVALUE 901")
    assert await scraped(surveys) == {RATIO: 0.1, BYTES: 0, SLOTS: 0, SEQUENCES: 0}
    assert surveys.queue.later == 1


@pytest.mark.system
async def test_an_incomplete_reading_keeps_only_an_alarming_value(database: Database, surveys: Surveys) -> None:
    async def while_locked() -> dict[str, float]:
        with database.connect() as migration, migration.transaction():
            migration.execute("ALTER SEQUENCE s CACHE 1")
            return await scraped(surveys)

    database.run("CREATE SEQUENCE s MAXVALUE 101 START 11")
    assert (await scraped(surveys))[RATIO] == 0.1
    found = await while_locked()
    assert (RATIO in found, found[SEQUENCES] > 0, found[SLOTS]) == (False, True, 0)
    assert (await while_locked())[SEQUENCES] > found[SEQUENCES]
    database.run("SELECT setval('s', 91)")
    assert await scraped(surveys) == {RATIO: 0.9, BYTES: 0, SLOTS: 0, SEQUENCES: 0}
    found = await while_locked()
    assert (found[RATIO], found[SEQUENCES] > 0) == (0.9, True)


@pytest.mark.system
async def test_the_last_connections_are_left_to_clients(database: Database, surveys: Surveys) -> None:
    usable = "SELECT current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int"
    with contextlib.ExitStack() as clients:
        for _ in range(database.read(usable, int) - SPARE):
            clients.enter_context(database.connect())
        found = await scraped(surveys)
    assert found.keys() == {SLOTS, SEQUENCES}
    assert all(found.values())


def planned(member: Any, **spec: Any) -> PlannedPass:
    cluster = make_cluster([member], spec=spec)
    return PlannedPass(cluster.observed, Plan(cluster.observed.key), cluster.context)


async def test_a_cluster_is_surveyed_when_its_leader_changes() -> None:
    surveys, running = Surveys(), planned(LEADER)
    key = running.observed.key
    surveys.follow(running, access=True)
    assert surveys.targets[key].address is not None
    surveys.queue.done(await surveys.queue.get())
    surveys.follow(planned(LEADER), access=True)
    assert not len(surveys.queue)
    surveys.figures[key] = {SLOTS: Figure(0), SEQUENCES: Figure(0.1)}
    surveys.follow(planned(STARTING), access=True)
    await surveys.survey(await surveys.queue.get())
    assert [(one.value, bool(one.failing_since)) for one in surveys.figures[key].values()] == [(None, True)] * 2
    surveys.follow(planned(STANDBY_LEADER, standby={"standby_host": "source"}), access=True)
    assert surveys.targets[key].is_standby


def test_a_cluster_that_must_not_be_read_has_no_figures() -> None:
    running = planned(LEADER)
    deleted = replace(running, observed=replace(running.observed, resource=None))
    for later, access in ((running, False), (planned(LEADER, hibernated=True), True), (deleted, True)):
        surveys = Surveys({running.observed.key: {SLOTS: Figure(0)}})
        surveys.follow(later, access=access)
        assert (surveys.figures, surveys.targets) == ({}, {})
