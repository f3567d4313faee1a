"""A cluster with the whole fixture is upgraded in place, and rolled back."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import pytest

from tests.support.host.releases import VERSION_0_4
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers.preloaded_extensions import using_extended
from tests.system.e2e.commands import command, pgherd
from tests.system.inventory.fixture import Fixture
from tests.system.inventory.inventory import take
from tests.system.inventory.parts import Part, select
from tests.system.inventory.servers import of_cluster, publisher, question
from tests.system.inventory.ways.upgrade_in_place import ROLLBACK, UPGRADE, UPGRADE_FROM_16

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]

TARGET = "18"
RECEIVED = re.compile(r"^(ROWS|SUBSCRIPTION POSITION) inv_subscriptions")


@contextmanager
def installed(
    major: int, parts: Sequence[Part], release: str = "", **spec: Any
) -> Iterator[tuple[Platform, Cluster, Fixture]]:
    with platform(release=release) as place, publisher(place.own_address) as feed:
        place.operator.start()
        fixture, cluster = Fixture(parts, feed), Cluster(place.api, "acid-shop")
        server = {"version": str(major), "parameters": fixture.parameters}
        slots = {"slots": fixture.declared_slots("shop")}
        place.api.call("POST", cluster.resources, plain(cluster.name, postgresql=server, patroni=slots, **spec))
        cluster.wait_settled()
        fixture.install(of_cluster(cluster))
        yield place, cluster, fixture


def check(place: Platform, cluster: Cluster) -> str:
    end = pgherd(place, "upgrade", cluster.name, "--to", TARGET, "--check")
    return " ".join((end.stdout + end.stderr).split())


@pytest.mark.parametrize("major", [16, 17])
def test_an_upgrade_and_its_rollback(major: int) -> None:
    way = UPGRADE if major >= 17 else UPGRADE_FROM_16
    with using_extended(major, int(TARGET)), installed(major, way.parts(major)) as (place, cluster, fixture):
        assert fixture.change(of_cluster(cluster)) == []
        fixture.feed(of_cluster(cluster))
        if "declared" in fixture:
            eventually(lambda: cluster.condition("ReplicationSlots").get("status") == "True", "the slot is copied")
            cluster.wait_settled()
        fixture.consume(of_cluster(cluster))
        before = take(of_cluster(cluster))
        said = question(place, "upgrade", cluster.name, "--to", TARGET)
        command(place, "upgrade", cluster.name, "--to", TARGET)
        way.judge(before, take(of_cluster(cluster)), said)

        fixture.feed(of_cluster(cluster))
        assert fixture.change(of_cluster(cluster)) == []
        assert all(rows == [2] for rows in fixture.consume(of_cluster(cluster)).values())
        assert cluster.condition("ReplicationSlots").get("reason") != "SlotLost"
        received = {key: value for key, value in take(of_cluster(cluster)).items() if RECEIVED.match(key)}
        said = question(place, "upgrade", cluster.name, "--back")
        command(place, "upgrade", cluster.name, "--back")
        ROLLBACK.judge({**before, **received}, take(of_cluster(cluster)), said)

        fixture.feed()
        newest = "SELECT max(id) = count(*) + 1 FROM inv_subscriptions.received"
        eventually(lambda: cluster.ask(newest, database="shop"), "the subscription continues after the lost row")
        if "undeclared" in fixture:
            eventually(lambda: "slot inv_undeclared: " in cluster.condition("ReplicationSlots")["message"], "the loss")


def test_the_printed_fixes_know_the_manifest() -> None:
    options = {"shop": {"extensions": ["adminpack"]}}
    parts = select("declared", "undeclared")
    with installed(16, parts, numberOfInstances=1, databaseOptions=options) as (place, cluster, _):
        said = check(place, cluster)
        UPGRADE_FROM_16.judge_refusal(said)
        drop_extension, drop_slot = 'DROP EXTENSION "adminpack"', "SELECT pg_drop_replication_slot('inv_undeclared')"
        edit = "remove adminpack from spec.databaseOptions.shop.extensions"
        assert f"To fix: {edit}, and then in database shop: {drop_extension}" in said
        assert "To fix: remove inv_declared from spec.patroni.slots" in said
        assert f"To fix: in database shop: {drop_slot}" in said
        cluster.change(databaseOptions=None, patroni={"slots": None})
        cluster.wait_settled()
        with cluster.connect(database="shop") as session:
            session.execute(f"{drop_extension}; {drop_slot}")
        eventually(lambda: not cluster.ask("SELECT count(*) FROM pg_replication_slots"), "Patroni drops its slot")
        assert "all checks passed" in check(place, cluster)


def test_the_judge_finds_the_broken_subscription_of_an_earlier_version() -> None:
    with installed(16, select("subscriptions"), VERSION_0_4, numberOfInstances=1) as (place, cluster, _):
        before = take(of_cluster(cluster))
        said = command(place, "upgrade", cluster.name, "--to", TARGET)
        faults = "\n".join(UPGRADE_FROM_16.faults(before, take(of_cluster(cluster)), said))
    assert "SUBSCRIPTION ENABLED inv_subscriptions differs" in faults
    assert "SUBSCRIPTION TABLE inv_subscriptions inv_subscriptions.received is missing" in faults
    assert "SUBSCRIPTION POSITION inv_subscriptions is missing" in faults
