"""The fixture has one of everything, and the judge notices when any of it changes."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.servers.postgresql_server import running_server
from tests.support.servers.preloaded_extensions import extended
from tests.support.suite.tiers import long_cases
from tests.system.inventory.expectations import Differs, Refuses, Way
from tests.system.inventory.fixture import Fixture
from tests.system.inventory.inventory import Server, compare, part_of, take
from tests.system.inventory.parts import CATALOGS_WITHOUT_FIXTURE, CHANGES, PARTS, everything
from tests.system.inventory.servers import of_server, publisher

KINDS = {
    "pg_class": ("relkind", "riStvmcfpI"),
    "pg_type": ("typtype", "bcdeprm"),
    "pg_proc": ("prokind", "fpaw"),
    "pg_constraint": ("contype", "cfputx"),
}
"""The catalogs that hold several kinds of objects, with the column and the values of PostgreSQL's manual."""
FIRST_USER_OID = 16384


@dataclass
class Installed:
    server: Server
    fixture: Fixture
    empty: dict[str, int]
    """The sizes of the catalogs before the installation."""


def catalog_sizes(server: Server) -> dict[str, int]:
    catalogs = "SELECT relname FROM pg_class WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r'"
    with server.connect() as session:
        names = [name for (name,) in session.execute(catalogs)]
        return {name: session.execute(f"SELECT FROM {name}").rowcount for name in names}


@pytest.fixture(scope="module", params=[18, *long_cases(16, 17)])
def installed(request: pytest.FixtureRequest) -> Iterator[Installed]:
    with publisher() as feed:
        fixture = Fixture([*everything(request.param), PARTS["tablespaces"]], feed)
        with running_server(request.param, fixture.parameters, programs=extended(request.param) / "bin") as running:
            server = of_server(running)
            empty = catalog_sizes(server)
            fixture.install(server, has_patroni=False)
            yield Installed(server, fixture, empty)


@pytest.mark.system
def test_each_catalog_has_a_fixture_or_a_reason(installed: Installed) -> None:
    unchanged = {name for name, size in catalog_sizes(installed.server).items() if size <= installed.empty[name]}
    assert unchanged == set(CATALOGS_WITHOUT_FIXTURE)
    with installed.server.connect() as session:
        for catalog, (column, kinds) in KINDS.items():
            found = session.execute(f"SELECT {column} FROM {catalog} WHERE oid >= {FIRST_USER_OID}")
            assert {kind for (kind,) in found} >= set(kinds), catalog


@pytest.mark.system
def test_each_part_is_in_the_inventory_and_nothing_changes_by_itself(installed: Installed) -> None:
    first = take(installed.server)
    assert {part_of(key) for key in first} == {"", *(part.name for part in installed.fixture.parts)}
    assert compare(first, take(installed.server)) == []


@pytest.mark.system
def test_the_loss_of_each_change_is_noticed_in_its_part(installed: Installed) -> None:
    before = take(installed.server)
    for kind in CHANGES:
        assert installed.fixture.change(installed.server, [kind]) == []
        after = take(installed.server)
        changed = {part.name for part in installed.fixture.parts if kind in part.changes}
        assert {one.part for one in compare(after, before)} == changed, kind
        before = after


@pytest.mark.system
def test_the_publisher_and_the_consumers_work(installed: Installed) -> None:
    installed.fixture.consume(installed.server)
    installed.fixture.change(installed.server, ["rows"])
    before = take(installed.server)
    installed.fixture.feed(installed.server)
    delivered = installed.fixture.consume(installed.server)
    assert {len(rows) for rows in delivered.values()} == {1}
    assert {one.key for one in compare(before, take(installed.server))} == {
        "ROWS inv_subscriptions.received",
        "SUBSCRIPTION POSITION inv_subscriptions",
        *(f"UNCONSUMED inv_{part}" for part in delivered),
    }


def test_the_judge_imports_nothing_of_pgherd() -> None:
    script = """
import sys, tests.system.inventory.fixture, tests.system.inventory.ways
tests.system.inventory.ways.all_ways()
print(*{name.partition(".")[0] for name in sys.modules})"""
    root = Path(__file__).parents[3]
    imported = subprocess.check_output([sys.executable, "-c", script], cwd=root, text=True).split()
    assert set(imported).isdisjoint(package.name for package in (root / "src").iterdir())


WAY = Way(
    "Copy",
    "clones.md",
    differs=(Differs("subscriptions", "Subscriptions are disabled.", "subscriptions are off", "ENABLED"),),
    refuses=(Refuses("blobs", "large objects"),),
)
ENABLED = {"SUBSCRIPTION ENABLED inv_subscriptions": "True", "ROWS inv_subscriptions.received": "1 rows"}
DISABLED = ENABLED | {"SUBSCRIPTION ENABLED inv_subscriptions": "False"}


def test_a_difference_passes_only_if_it_is_expected_and_was_named() -> None:
    WAY.judge(ENABLED, DISABLED, "the subscriptions\n  are off")
    with pytest.raises(AssertionError, match="did not say"):
        WAY.judge(ENABLED, DISABLED, "all checks passed")
    with pytest.raises(AssertionError, match=r"ROWS inv_subscriptions\.received differs"):
        WAY.judge(ENABLED, DISABLED | {"ROWS inv_subscriptions.received": "0 rows"}, "subscriptions are off")
    with pytest.raises(AssertionError, match="is carried, but the manual says"):
        WAY.judge(ENABLED, ENABLED, "subscriptions are off")


def test_a_refusal_names_its_part() -> None:
    assert PARTS["blobs"] not in WAY.parts(18)
    WAY.judge_refusal("shop has large objects")
    with pytest.raises(AssertionError, match="does not refuse"):
        WAY.judge_refusal("all checks passed")


@pytest.mark.parametrize(
    ("before", "after", "differs"),
    [
        ("5 by 1", "38 by 1", False),
        ("5 by 1", "4 by 1", True),
        ("-5 by -1", "-9 by -1", False),
        ("-5 by -1", "-1 by -1", True),
    ],
)
def test_a_sequence_may_skip_values_but_not_repeat_them(before: str, after: str, differs: bool) -> None:
    assert bool(compare({"NEXT VALUE s": before}, {"NEXT VALUE s": after})) is differs
