"""``pgherd local reset`` deletes only files that pgherd created."""

from __future__ import annotations

from pathlib import Path

from pgherd.cli.local.down import reset
from pgherd.cli.local.home import Home, LocalSettings


def test_foreign_files_stay(tmp_path: Path) -> None:
    """``PGHERD_HOME`` may be a project's directory or a user's home."""
    home = Home(tmp_path)
    home.prepare(LocalSettings("127.3.0.0/24"))
    (home.data / "pods").mkdir(parents=True)
    (tmp_path / "sources").mkdir()
    (tmp_path / "thesis.tex").write_text("years of work")
    reset(tmp_path, yes=True)
    assert sorted(entry.name for entry in tmp_path.iterdir()) == ["cache", "sources", "thesis.tex"]


def test_settings_that_cannot_be_read_are_removed(tmp_path: Path) -> None:
    """Every other command names this one as the fix."""
    home = Home(tmp_path)
    home.settings_file.write_text("{")
    reset(tmp_path, yes=True)
    assert home.settings is None
