"""The record in a data directory, and what it shares with pods of earlier versions."""

from __future__ import annotations

import json
import struct
from pathlib import Path

import pytest

from pgarchive.history import Generation, SwitchKind
from pgherd_instance.generations import history, journal, previous
from pgherd_instance.generations.history import Record
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.system.volume import HISTORY, VolumeLayout

OLD, NEW = Generation("7", 17), Generation("8", 18)
RELEASED_KEYS = {
    "phase", "source", "target", "identifiers", "checkpoint", "members", "keeper", "message", "folders", "operation",
    "moment", "timeline", "beside", "logical",
}  # fmt: skip


def data_of(directory: Path, generation: Generation) -> Path:
    (directory / "global").mkdir(parents=True)
    (directory / "global/pg_control").write_bytes(struct.pack("=Q", int(generation.identifier)) + bytes(8))
    (directory / "PG_VERSION").write_text(f"{generation.major}\n")
    return directory


def switches(data: Path) -> list[tuple[SwitchKind, Generation]]:
    return [(switch.kind, switch.target) for switch in history.read(data).switches]


@pytest.fixture
def upgraded(tmp_path: Path) -> tuple[Path, Path]:
    """Return the previous and the current data after a logical upgrade."""
    old, new = data_of(tmp_path / "old", OLD), data_of(tmp_path / "new", NEW)
    history.begin(old)
    history.record_switch(SwitchKind.LOGICAL, OLD, NEW, old, new)
    previous.record_no_unique_rows(old)
    return old, new


def test_an_aborted_switch_leaves_no_trace(upgraded: tuple[Path, Path]) -> None:
    old, new = upgraded
    history.record_switch(SwitchKind.ROLLBACK, NEW, OLD, new, old)
    aborted = history.read(old).switches[-1]
    assert switches(new) == [(SwitchKind.CREATE, OLD), (SwitchKind.LOGICAL, NEW)]
    history.record_switch(SwitchKind.ROLLBACK, NEW, OLD, new, old)
    assert switches(old) == [*switches(new), (SwitchKind.ROLLBACK, OLD)]
    assert aborted not in history.read(old).switches


def test_data_from_a_backup_before_the_last_switch_records_its_return(upgraded: tuple[Path, Path]) -> None:
    old, new = upgraded
    history.record_return(old, history.read(new))
    assert switches(old) == [*switches(new), (SwitchKind.ROLLBACK, OLD)]
    assert NEW.identifier not in Record.read(old).identifiers, "the other members keep that data"


def test_data_that_is_ahead_of_the_archive_records_no_return(upgraded: tuple[Path, Path]) -> None:
    old, new = upgraded
    history.record_return(new, history.read(old))
    assert switches(new) == [(SwitchKind.CREATE, OLD), (SwitchKind.LOGICAL, NEW)]


def test_data_that_takes_over_again_may_have_unique_rows(upgraded: tuple[Path, Path]) -> None:
    old, new = upgraded
    assert not Record.read(old).has_unique_rows
    history.record_switch(SwitchKind.ROLLBACK, NEW, OLD, new, old)
    assert Record.read(old).has_unique_rows


def test_data_that_a_release_has_swapped_in_may_have_unique_rows(upgraded: tuple[Path, Path]) -> None:
    old, _ = upgraded
    (old / "pgherd.identifiers").write_text("7\n8\n9\n")
    assert Record.read(old).has_unique_rows
    assert Record.read(old).identifiers == ("7", "8", "9")


def test_the_next_write_migrates_the_files_of_an_earlier_version(upgraded: tuple[Path, Path]) -> None:
    _, new = upgraded
    (new / "pgherd.identifiers").write_text("5\n7\n8\n")
    (new / "pgherd.replaced").write_text(json.dumps({"identifier": "5", "moment": "2026-01-01T00:00:00Z"}))
    record = Record.read(new)
    assert (set(record.identifiers), record.replaces) == ({"5", "7", "8"}, "5")
    record.write(new)
    assert [file.name for file in new.glob("pgherd.*")] == [HISTORY]
    assert Record.read(new) == record


def test_a_clone_does_not_inherit_the_record_of_its_source(upgraded: tuple[Path, Path]) -> None:
    _, clone = upgraded
    (clone / "pgherd.replaced").write_text(json.dumps({"identifier": "7", "moment": "2026-01-01T00:00:00Z"}))
    history.begin(clone)
    assert switches(clone) == [(SwitchKind.CREATE, NEW)]
    assert (Record.read(clone).identifiers, Record.read(clone).replaces) == (("8",), "")


def test_a_damaged_record_is_reported_and_allows_no_deletion(
    upgraded: tuple[Path, Path], caplog: pytest.LogCaptureFixture
) -> None:
    old, _ = upgraded
    (old / HISTORY).write_text("{")
    assert Record.read(old) == Record()
    assert "pgherd.history is damaged" in caplog.text


@pytest.mark.parametrize(
    "entry",
    [
        Journal(Phase.LINKED, "17", "18", Kind.IN_PLACE, ("7", "8"), folders=("data_new", "data_old")),
        Journal(Phase.PAUSE, "17", "18", Kind.LOGICAL),
        Journal(Phase.STOP, "18", "18", Kind.RESTORE, target_time="2026-01-01T00:00:00Z"),
        Journal(Phase.STOP, "18", "17", Kind.ROLLBACK, beside="data_7"),
        Journal(Phase.EXCHANGE, "18", "17", Kind.JOIN, folders=("data_7", "data_8")),
    ],
    ids=lambda entry: str(entry.kind),
)
def test_the_journal_keeps_its_kind_in_the_released_keys(tmp_path: Path, entry: Journal) -> None:
    layout = VolumeLayout(tmp_path / "data")
    journal.write(layout, entry)
    assert journal.read(layout) == entry
    assert json.loads((layout.directory / "journal.json").read_text()).keys() == RELEASED_KEYS
