"""How answers look: aligned columns, coloured on a terminal and plain elsewhere; JSON and YAML for programs.

Elsewhere than on a terminal nothing is folded, shortened or coloured, so that output can be cut and compared.

Rich is imported by what uses it: that takes as long as rendering a cluster.
"""

from __future__ import annotations

import json
import sys
import textwrap
from collections.abc import Mapping, Sequence
from enum import StrEnum
from functools import cache
from typing import TYPE_CHECKING, Any

from pgherd.cli.printed_commands import PrintedCommands

if TYPE_CHECKING:
    from rich.console import Console


class Format(StrEnum):
    """Value of ``--output``."""

    TABLE = "table"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"

    @property
    def for_programs(self) -> bool:
        """JSON or YAML."""
        return self in (Format.JSON, Format.YAML)


GAP = 3
"""Blanks between two columns."""
UNFOLDED = 19
"""Characters: as long as a date with its time, which stays on one line."""
CONTROL = {code: f"\\x{code:02x}" for code in (*range(32), *range(127, 160)) if chr(code) not in "\t\n"}
"""Signs that steer a terminal. Names of roles and tables are anybody's, and errors, events and logs repeat them: what
they say must not be able to hide a line, or to write another."""

_commands = PrintedCommands()

GOOD = frozenset({"Running", "True", "ok", "running", "streaming"})
BAD = frozenset({"CreateFailed", "UpdateFailed", "SyncFailed", "Invalid", "missing", "crashed", "start failed"})


@cache
def console() -> Console:
    """Standard output."""
    from rich.console import Console

    return Console(highlight=False, soft_wrap=True)


@cache
def errors() -> Console:
    """Standard error: progress, questions and warnings."""
    from rich.console import Console

    return Console(stderr=True, highlight=False, soft_wrap=True)


def data(value: Any, form: Format) -> None:
    """Print for a program. ``value`` is made of plain mappings, lists and scalars."""
    if form is Format.JSON:
        sys.stdout.write(json.dumps(value, indent=2, ensure_ascii=False) + "\n")
    else:
        from pgherd.client.manifests.yaml_text import dump

        sys.stdout.write(dump(value))


def table(headers: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    """Print aligned columns; an empty cell is shown as it is, ``None`` as a dash.

    On a terminal that is too narrow for them long texts are folded inside their column, never a single word.
    """
    from rich.text import Text

    lines = [list(headers), *([_cell(value) for value in row] for row in rows)]
    widths = [max(len(line[column]) for line in lines) for column in range(len(headers))]
    if console().is_terminal:
        widths = _fitted(lines, widths, console().width)
    for number, line in enumerate(lines):
        folded = [_folded(cell, width) for cell, width in zip(line, widths, strict=True)]
        for part in range(max(len(cell) for cell in folded)):
            cells = [cell[part] if part < len(cell) else "" for cell in folded]
            text = Text(style="bold" if number == 0 else "")
            last = max((column for column, cell in enumerate(cells) if cell), default=0)
            for column, cell in enumerate(cells[: last + 1]):
                text.append(cell if column == last else cell.ljust(widths[column] + GAP), style=_style(cell))
            console().print(text)


def _fitted(lines: Sequence[Sequence[str]], widths: Sequence[int], room: int) -> list[int]:
    """Widths that fit, taken from the widest columns, as far as the longest words allow it."""
    words = [max(len(word) for cell in column for word in cell.split() or ("",)) for column in zip(*lines, strict=True)]
    least = [min(width, max(word, UNFOLDED)) for width, word in zip(widths, words, strict=True)]
    fitted = list(widths)
    while sum(fitted) + GAP * (len(fitted) - 1) > room:
        spare = [column for column, width in enumerate(fitted) if width > least[column]]
        if not spare:
            break
        fitted[max(spare, key=lambda column: fitted[column])] -= 1
    return fitted


def _folded(cell: str, width: int) -> list[str]:
    if len(cell) <= width:
        return [cell]
    return textwrap.wrap(cell, width, break_long_words=False, break_on_hyphens=False)


def say(message: str = "", style: str = "") -> None:
    """One line of an answer."""
    from rich.text import Text

    console().print(Text(shown(message), style=style))


def note(message: str, style: str = "") -> None:
    """One line about what happens, on standard error."""
    from rich.text import Text

    errors().print(Text(shown(message), style=style))


def heading(title: str, details: Mapping[str, object]) -> None:
    """A title with what belongs to it in lines ``name: value``; empty values are left out."""
    from rich.markup import escape
    from rich.text import Text

    console().print(f"[bold]{escape(title)}[/bold]")
    shown = {name: value for name, value in details.items() if value not in ("", None)}
    width = max((len(name) for name in shown), default=0)
    for name, value in shown.items():
        console().print(Text(harmless(f"  {name + ':':<{width + 1}} {value}")))


def shown(message: str) -> str:
    """A message as it is printed: harmless, and with complete commands."""
    return harmless(_commands.complete(message))


def called_with(commands: PrintedCommands) -> None:
    """Set how commands in messages are completed, for all that this program prints."""
    global _commands
    _commands = commands


def harmless(text: str) -> str:
    """The text as it is, with :data:`CONTROL` signs written out."""
    return text.translate(CONTROL)


def _cell(value: object) -> str:
    return "-" if value is None else shown(str(value))


def _style(cell: str) -> str:
    return "green" if cell in GOOD else "red" if cell in BAD else ""
