"""The staging directories recover from a crash between two steps."""

from __future__ import annotations

import resource
from pathlib import Path

import pytest

from pgherd_instance.config.environment import Role
from pgherd_instance.upgrade import journal, snapshot
from pgherd_instance.upgrade.follow import complete_exchange
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.place import Place


@pytest.fixture
def place(tmp_path: Path) -> Place:
    return Place(tmp_path / "data", tmp_path / "installed", Role("postgres", ""))


def fill(folder: Path) -> Path:
    """Write data that names the folder in which it was created."""
    folder.mkdir()
    (folder / "PG_VERSION").write_text("18\n")
    (folder / "name").write_text(folder.name)
    return folder


def test_an_interrupted_swap_keeps_the_previous_data(place: Place) -> None:
    """The pod then starts as root and creates the missing data folder."""
    aside, origin = fill(place.kept("7")), fill(place.new)
    place.data.mkdir()
    journal.exchange(place, Journal(Phase.EXCHANGE, "18", "18").exchange(origin, aside))
    assert (place.data / "name").read_text() == origin.name
    assert (aside / "name").read_text() == aside.name


def test_a_replica_that_died_after_its_exchange_keeps_no_links(place: Place) -> None:
    """They would keep the disk space of each table that is dropped later."""
    origin, previous = fill(place.new), fill(place.data)
    entry = Journal(Phase.EXCHANGE, "17", "18").exchange(origin, place.old)
    journal.exchange(place, entry)
    assert (place.old / "name").read_text() == previous.name
    complete_exchange(place, entry)
    assert not place.old.exists()
    assert (place.data / "name").read_text() == origin.name


def test_an_upgraded_primary_serves_though_there_is_no_space_for_its_snapshot(place: Place) -> None:
    """Replicas copy everything then."""
    fill(place.data)
    (fill(place.new) / "catalogue").write_bytes(bytes(1 << 20))
    place.directory.mkdir()
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 16, limits[1]))
    try:
        snapshot.make(place, Journal(Phase.LINKED, "17", "18"))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert not any(place.directory.iterdir())
