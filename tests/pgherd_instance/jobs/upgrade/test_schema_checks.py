"""An upgrade skips the checks of the schema only if nothing that they read has changed since they passed."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.jobs.cutover.schema_checks import RECORD, SchemaChecks
from pgherd_instance.system.volume import VolumeLayout
from tests.pgherd_instance.queries import conninfo, rows
from tests.support.servers.postgresql_server import Server, running_server

pytestmark = pytest.mark.system

UPGRADE = Journal(Phase.PAUSE, "17", "18")


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running_server(17, {"wal_level": "logical"}) as running:
        rows(running, "CREATE DATABASE shop")
        rows(running, "CREATE TABLE orders (id serial PRIMARY KEY, note text); CREATE VIEW one AS SELECT 1", "shop")
        yield running


@pytest.fixture
def checked(server: Server, tmp_path: Path) -> VolumeLayout:
    """A volume whose upgrade check has just passed."""
    layout = VolumeLayout(tmp_path / "data")
    layout.directory.mkdir()
    SchemaChecks.begin(layout, UPGRADE, conninfo(server), only_checks=True).record_success()
    return layout


def skips(layout: VolumeLayout, server: Server, request: Journal = UPGRADE) -> bool:
    return SchemaChecks.begin(layout, request, conninfo(server), only_checks=False).have_passed


def test_a_result_serves_one_upgrade_although_clients_write(server: Server, checked: VolumeLayout) -> None:
    rows(server, "INSERT INTO orders (note) SELECT 'new' FROM generate_series(1, 1000)", "shop")
    rows(server, "VACUUM (FREEZE, ANALYZE)", "shop")
    assert [skips(checked, server), skips(checked, server)] == [True, False]


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE orders ADD kind regproc",
        'CREATE OR REPLACE VIEW one AS SELECT 2 AS "?column?"',
        "GRANT SELECT ON orders TO PUBLIC",
        "CREATE ROLE app",
        "CREATE DATABASE other",
        "SELECT lo_create(0)",
        "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')",
    ],
)
def test_a_changed_schema_is_checked_again(server: Server, checked: VolumeLayout, change: str) -> None:
    rows(server, change, "shop")
    assert not skips(checked, server)


@pytest.mark.parametrize("other", [replace(UPGRADE, target="19"), replace(UPGRADE, kind=Kind.LOGICAL)])
def test_another_upgrade_is_checked_again(server: Server, checked: VolumeLayout, other: Journal) -> None:
    assert not skips(checked, server, other)


def test_an_old_result_does_not_count(server: Server, checked: VolumeLayout) -> None:
    os.utime(checked.directory / RECORD, (0, 0))
    assert not skips(checked, server)


def test_an_upgrade_check_skips_nothing_and_its_failure_voids_the_result(server: Server, checked: VolumeLayout) -> None:
    assert not SchemaChecks.begin(checked, UPGRADE, conninfo(server), only_checks=True).have_passed
    assert not skips(checked, server)
