"""A pod deletes only the previous data that a request names, and checks its record again."""

from __future__ import annotations

import logging
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd_instance.config.environment import Role
from pgherd_instance.generations import previous
from pgherd_instance.generations.history import Record
from pgherd_instance.jobs.upgrade.delete_previous import delete
from pgherd_instance.postgres.data_directory import CONTROL, identifier
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system.errors import InstanceError
from pgjobs.cutover import DeletionArguments
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import pinned, unprivileged

MAJOR = 18


@pytest.fixture(scope="module")
def generations() -> Iterator[list[Path]]:
    """Two data directories with different system identifiers."""
    folder = scratch_folder("pgherd-generations-")
    folder.chmod(0o777)
    made = [folder / "first", folder / "second"]
    for data in made:
        command = [str(pinned(MAJOR) / "bin/initdb"), "--no-sync", "-U", "postgres", str(data)]
        subprocess.run(command, check=True, capture_output=True, cwd=folder, **unprivileged())  # type: ignore[call-overload]
    yield made
    shutil.rmtree(folder)


@pytest.fixture
def layout(tmp_path: Path) -> InstanceLayout:
    (tmp_path / str(MAJOR)).symlink_to(pinned(MAJOR))
    return InstanceLayout(tmp_path / "data", tmp_path, Role("postgres", ""))


def keep(layout: InstanceLayout, data: Path, *, has_unique_rows: bool = True) -> Path:
    directory = layout.previous(identifier(layout, data))
    shutil.copytree(data, directory, ignore=shutil.ignore_patterns("base", "pg_wal"))
    Record(has_unique_rows=has_unique_rows).write(directory)
    return directory


def test_only_the_named_data_goes(
    layout: InstanceLayout, generations: list[Path], caplog: pytest.LogCaptureFixture
) -> None:
    first, second = (keep(layout, data) for data in generations)
    named = identifier(layout, first)
    with caplog.at_level(logging.WARNING):
        delete(layout, DeletionArguments(identifiers=(named,)))
    assert layout.all_previous() == [second]
    assert f"with the system identifier {named}, because the user has given it up" in caplog.text


def test_a_request_that_names_nothing_deletes_nothing(layout: InstanceLayout, generations: list[Path]) -> None:
    for data in generations:
        keep(layout, data)
    kept = layout.all_previous()
    delete(layout, DeletionArguments())
    assert layout.all_previous() == kept != []


def test_only_the_user_deletes_unique_rows(layout: InstanceLayout, generations: list[Path]) -> None:
    unique, carried = keep(layout, generations[0]), keep(layout, generations[1], has_unique_rows=False)
    with pytest.raises(InstanceError, match="may have rows that exist nowhere else"):
        delete(layout, DeletionArguments(identifiers=(identifier(layout, unique),), only_carried=True))
    delete(layout, DeletionArguments(identifiers=(identifier(layout, carried),), only_carried=True))
    assert layout.all_previous() == [unique]


def test_an_interrupted_deletion_is_completed(layout: InstanceLayout, generations: list[Path]) -> None:
    directory = keep(layout, generations[0])
    named = identifier(layout, directory)
    (directory / CONTROL).unlink()
    delete(layout, DeletionArguments(identifiers=(named,), only_carried=True))
    assert layout.all_previous() == []


def test_a_member_that_keeps_newer_data_spares_older_unique_rows(
    layout: InstanceLayout, generations: list[Path]
) -> None:
    unique = keep(layout, generations[0])
    keep(layout, generations[1], has_unique_rows=False)
    previous.make_room(layout, "7")
    assert layout.all_previous() == [unique]
