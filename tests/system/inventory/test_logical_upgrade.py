"""A cluster with the fixture is upgraded by logical replication and rolled back. The fixture changes all the while."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from subprocess import CompletedProcess

import pytest

from pgherd.facts.reports.upgrades import read_previous_data
from tests.support.host.releases import VERSION_0_4
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers.preloaded_extensions import using_extended
from tests.system.e2e.commands import at_its_question, command, pgherd
from tests.system.inventory.fixture import Fixture
from tests.system.inventory.inventory import Inventory, Server, take
from tests.system.inventory.parts import CHANGES, LOGICAL, Part, select
from tests.system.inventory.servers import of_cluster, publisher, question
from tests.system.inventory.ways.upgrade_logical import ROLLBACK, UPGRADE

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]

TARGET = 18
BEHIND = """
CREATE TABLE inv_matviews.ahead (id serial PRIMARY KEY);
CREATE MATERIALIZED VIEW inv_matviews.behind AS TABLE inv_matviews.ahead
"""
FALL_BEHIND = """
INSERT INTO inv_matviews.ahead DEFAULT VALUES; REFRESH MATERIALIZED VIEW inv_matviews.behind;
INSERT INTO inv_matviews.ahead DEFAULT VALUES
"""
END_REPLICATION = {("types", "ddl"), ("tables", "ddl as replica"), ("policies", "ddl as replica")}
"""These change a table or a type. The rollback then says that it loses all later writes."""


@dataclass
class Scene:
    place: Platform
    cluster: Cluster
    fixture: Fixture

    @property
    def primary(self) -> Server:
        return of_cluster(self.cluster)

    def words(self, *more: str) -> tuple[str, ...]:
        return ("upgrade", self.cluster.name, *(more or ("--to", str(TARGET), "--strategy", "logical")))

    def question(self, *more: str) -> str:
        return question(self.place, *self.words(*more))

    def run(self, statements: str) -> None:
        with self.primary.connect() as session:
            session.execute(statements.encode())

    @contextmanager
    def prepared(self) -> Iterator[Future[CompletedProcess[str]]]:
        """Keep an upgrade just before its switch until the block ends, and then wait for the command."""
        self.cluster.change(maintenanceWindows=[f"{datetime.now(UTC) + timedelta(days=3):%a}:01:00-02:00"])
        operations = f"{self.place.api.root('pgherd.io/v1alpha1')}/postgresoperations"

        def waits() -> bool:
            statuses = (one.get("status", {}) for one in self.place.api.get(operations)["items"])
            return any(one.get("phase") == "Running" and "window" in one.get("message", "") for one in statuses)

        with ThreadPoolExecutor() as pool:
            upgrade = pool.submit(pgherd, self.place, *self.words(), "--yes")
            try:
                eventually(lambda: upgrade.done() or waits(), "the upgrade waits for its window")
                assert not upgrade.done(), upgrade.result().stderr
                yield upgrade
            finally:
                self.cluster.change(maintenanceWindows=None)

    def upgrade(self, kinds: Sequence[str]) -> tuple[Inventory, Inventory, str]:
        """Return the inventories before and after the switch, and what the command has said first."""
        said = self.question()
        with self.prepared() as upgrade:
            refused = self.fixture.change(self.primary, kinds)
            assert all("DDL is not allowed" in one.error for one in refused), refused
            self.run(FALL_BEHIND)
            before = take(self.primary)
        assert upgrade.result().returncode == 0, upgrade.result().stderr
        eventually(self.is_replicated, "the previous version follows")
        return before, take(self.primary), said

    def is_replicated(self) -> bool:
        previous = read_previous_data(self.cluster.pods()[self.cluster.primary()]["metadata"]["annotations"])
        return previous is not None and previous.follow and not previous.catch_up

    def change_after_upgrade(self) -> Inventory:
        self.fixture.parts = [
            replace(part, changes={k: v for k, v in part.changes.items() if (part.name, k) not in END_REPLICATION})
            for part in self.fixture.parts
        ]
        assert self.fixture.change(self.primary) == []
        self.run(FALL_BEHIND)
        return take(self.primary)


@contextmanager
def scene_of(major: int, parts: Sequence[Part], release: str = "", members: int = 1) -> Iterator[Scene]:
    with platform(release=release) as place, publisher(place.own_address) as feed:
        place.operator.start()
        fixture, cluster = Fixture(parts, feed), Cluster(place.api, "acid-shop")
        server = {"version": str(major), "parameters": fixture.parameters | LOGICAL}
        slots = {"slots": fixture.declared_slots("shop")}
        manifest = plain(cluster.name, numberOfInstances=members, postgresql=server, patroni=slots)
        place.api.call("POST", cluster.resources, manifest)
        cluster.wait_settled(members=members)
        scene = Scene(place, cluster, fixture)
        fixture.install(scene.primary)
        if "matviews" in fixture:
            scene.run(BEHIND)
        yield scene


@pytest.mark.parametrize(("major", "members"), [(16, 1), (17, 2)])
def test_an_upgrade_and_its_rollback(major: int, members: int) -> None:
    with using_extended(major, TARGET), scene_of(major, UPGRADE.parts(major), members=members) as scene:
        faults = UPGRADE.faults(*scene.upgrade([kind for kind in CHANGES if kind != "event triggers"]))
        scene.cluster.wait_settled(members=members)
        unchanged = scene.question("--back")

        before = scene.change_after_upgrade()
        said = scene.question("--back")
        assert "No rows are lost" in " ".join(said.split())
        command(scene.place, *scene.words("--back"))
        faults += ROLLBACK.faults(before, take(scene.primary), said)
    assert not faults, "\n".join([*faults, unchanged, said])
    assert not re.search("schema|roles|materialized", unchanged), unchanged


def test_a_change_that_was_not_named_stops_each_switch() -> None:
    with scene_of(17, select("events", "matviews")) as scene:
        with scene.prepared() as upgrade:
            assert scene.fixture.change(scene.primary, ["event triggers"]) == []
            started = scene.cluster.ask("SELECT pg_postmaster_start_time()")
        assert "event trigger inv_events_later_1 was created" in " ".join(upgrade.result().stderr.split())
        assert scene.cluster.ask("SELECT pg_postmaster_start_time()") == started

        UPGRADE.judge(*scene.upgrade(["refresh"]))
        scene.run("CREATE SEQUENCE public.listed")
        with at_its_question(scene.place, *scene.words("--back")) as answer:
            scene.run("CREATE SEQUENCE public.unlisted")
            assert "sequence public.unlisted was created" in answer()
        assert "rolled back to PostgreSQL 17" in command(scene.place, *scene.words("--back"))


def test_the_check_names_what_is_not_carried() -> None:
    refused = [one.part for one in UPGRADE.refuses if one.part != "tablespaces"]
    with scene_of(17, select(*refused)) as scene:
        UPGRADE.judge_refusal(pgherd(scene.place, *scene.words(), "--check").stderr, *refused)
        scene.run("ALTER ROLE postgres SET allow_in_place_tablespaces = on")
        scene.run("CREATE TABLESPACE placed LOCATION ''")
        UPGRADE.judge_refusal(pgherd(scene.place, *scene.words(), "--check").stderr, "tablespaces")


def test_the_judge_finds_what_an_earlier_version_drops() -> None:
    with scene_of(17, select("policies", "owners", "matviews", "views"), VERSION_0_4) as scene:
        faults = "\n".join(UPGRADE.faults(*scene.upgrade(CHANGES)))
        assert "ROW SECURITY inv_policies.drafts is missing" in faults
        assert "TABLE inv_owners.owned differs" in faults
        assert "ROWS inv_matviews.total differs" in faults

        before = scene.change_after_upgrade()
        said = scene.question("--back")
        command(scene.place, *scene.words("--back"))
        faults = "\n".join(ROLLBACK.faults(before, take(scene.primary), said))
    assert "No rows are lost" in " ".join(said.split())
    assert "[views] the command did not say" in faults
    assert "[policies] the command did not say" in faults
