"""A file is replaced completely or not at all."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from pgherd_instance.system import whole_files


def test_a_write_replaces_a_link_and_not_its_target(tmp_path: Path) -> None:
    program, link = tmp_path / "program", tmp_path / "link"
    program.write_text("binary")
    link.symlink_to(program)
    whole_files.write(link, "wrapper", 0o755)
    assert (program.read_text(), link.read_text(), stat.S_IMODE(link.stat().st_mode)) == ("binary", "wrapper", 0o755)


def test_a_failed_write_leaves_nothing(tmp_path: Path) -> None:
    (tmp_path / "taken").mkdir()
    with pytest.raises(IsADirectoryError):
        whole_files.write_durably(tmp_path / "taken", "text")
    assert [file.name for file in tmp_path.iterdir()] == ["taken"]


def test_a_configuration_file_does_not_bring_back_a_deleted_data_directory(tmp_path: Path) -> None:
    """A copy of the leader needs an empty one."""
    with pytest.raises(FileNotFoundError):
        whole_files.replace(tmp_path / "data/postgresql.conf", "port = 5432\n")
    assert not any(tmp_path.iterdir())
