"""Control characters are escaped in terminal output."""

from __future__ import annotations

import pytest

from pgherd.cli import output


def test_a_table_name_cannot_control_the_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    """The name may appear in the list of losses, and could hide the line above it."""
    name = "a\x1b[1A\x1b[2K\r\x9b2Jb"
    output.say(name)
    output.table(["TABLE"], [[name]])
    output.heading("c", {"held back": name})
    output.note(name)
    shown = "".join(capsys.readouterr())
    assert "\x1b" not in shown
    assert "\x9b" not in shown
    assert shown.count(r"a\x1b[1A\x1b[2K\x0d\x9b2Jb") == 4
