"""A pause does not outlive the cluster that was paused."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pgherd_instance.supervisor import pause
from pgherd_instance.system import cached_configuration


@pytest.mark.parametrize("value", [True, False])
def test_pause_is_removed_from_the_cached_configuration(tmp_path: Path, value: bool) -> None:
    """The other settings stay, because members use them if the DCS is empty."""
    kept = {"ttl": 30, "postgresql": {"parameters": {"max_connections": 77}}}
    file = tmp_path / cached_configuration.FILE
    file.write_text(json.dumps({**kept, "pause": value}))
    assert pause.remove_from_cache(tmp_path)
    assert json.loads(file.read_text()) == kept
    assert not pause.remove_from_cache(tmp_path)
    assert [one.name for one in tmp_path.iterdir()] == [cached_configuration.FILE]


@pytest.mark.parametrize("content", [None, "", "[]", "{", "{}"])
def test_a_missing_or_unreadable_configuration_is_left_alone(tmp_path: Path, content: str | None) -> None:
    file = tmp_path / cached_configuration.FILE
    if content is not None:
        file.write_text(content)
    assert not pause.remove_from_cache(tmp_path)
    assert (file.read_text() if file.exists() else None) == content
