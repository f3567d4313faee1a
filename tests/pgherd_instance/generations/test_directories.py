"""The staging directories recover from a crash between two steps."""

from __future__ import annotations

import resource
from pathlib import Path

import pytest

from pgherd_instance.config.environment import Role
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import journal, snapshot, unused_data
from pgherd_instance.generations.join import complete_exchange
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.postgres.programs import InstanceLayout


@pytest.fixture
def layout(tmp_path: Path) -> InstanceLayout:
    return InstanceLayout(tmp_path / "data", tmp_path / "installed", Role("postgres", ""))


def fill(folder: Path) -> Path:
    """Write data that names the folder in which it was created."""
    folder.mkdir()
    (folder / "PG_VERSION").write_text("18\n")
    (folder / "name").write_text(folder.name)
    return folder


def test_an_interrupted_swap_keeps_the_previous_data(layout: InstanceLayout) -> None:
    """The pod then starts as root and creates the missing data folder."""
    aside, origin = fill(layout.previous("7")), fill(layout.new)
    layout.data.mkdir()
    journal.exchange(layout, Journal(Phase.EXCHANGE, "18", "18").exchange(origin, aside))
    assert (layout.data / "name").read_text() == origin.name
    assert (aside / "name").read_text() == aside.name


def test_a_replica_that_died_after_its_exchange_keeps_no_links(layout: InstanceLayout) -> None:
    """They would keep the disk space of each table that is dropped later."""
    origin, previous = fill(layout.new), fill(layout.data)
    entry = Journal(Phase.EXCHANGE, "17", "18").exchange(origin, layout.old)
    journal.exchange(layout, entry)
    assert (layout.old / "name").read_text() == previous.name
    complete_exchange(layout, Dcs({"name": "demo-1"}), entry)
    assert not layout.old.exists()
    assert (layout.data / "name").read_text() == origin.name


def test_an_upgraded_primary_serves_though_there_is_no_space_for_its_snapshot(layout: InstanceLayout) -> None:
    """Replicas copy everything then."""
    fill(layout.data)
    (fill(layout.new) / "catalogue").write_bytes(bytes(1 << 20))
    layout.directory.mkdir()
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 16, limits[1]))
    try:
        snapshot.write(layout, Journal(Phase.LINKED, "17", "18"))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert not any(layout.directory.iterdir())


@pytest.mark.parametrize(
    ("kind", "members", "phase", "control", "returns"),
    [
        (Kind.IN_PLACE, 2, Phase.FINISH, "shut down", True),
        (Kind.IN_PLACE, 2, Phase.FINISH, "in recovery", False),
        (Kind.IN_PLACE, 2, Phase.DONE, "shut down", False),
        (Kind.LOGICAL, 1, Phase.FINISH, "shut down", True),
        (Kind.LOGICAL, 1, Phase.FINISH, "in recovery", False),
        (Kind.RESTORE, 1, Phase.FINISH, "shut down", False),
        (Kind.LOGICAL, 2, Phase.FINISH, "shut down", False),
    ],
)
def test_the_old_data_returns_only_if_the_new_is_unused(
    layout: InstanceLayout, kind: Kind, members: int, phase: Phase, control: str, returns: bool
) -> None:
    fill(layout.data)
    (fill(layout.new) / "global").mkdir()
    (layout.new / "global/pg_control").write_text("shut down")
    linked = Journal(Phase.LINKED, "17", "18", kind, identifiers=("7", "8"), members=members)
    aside = layout.old if kind is Kind.IN_PLACE else layout.previous("7")
    entry = journal.write(layout, linked.exchange(layout.new, aside).at(phase))
    unused_data.note_failure(layout, "the error of an earlier upgrade")
    unused_data.record(layout)
    journal.exchange(layout, entry)
    assert not unused_data.failure(layout)
    unused_data.note_failure(layout, "no log folder")
    (layout.data / "global/pg_control").write_text(control)
    assert unused_data.failure(layout) == ("no log folder" if returns else "")
