"""Output formats: aligned tables for users, JSON and YAML for scripts.

Output is wrapped and coloured only on a terminal, so piped output works with ``cut`` and ``diff``.

Rich is imported lazily, because the import takes as long as rendering a cluster.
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
        """True for JSON and YAML."""
        return self in (Format.JSON, Format.YAML)


GAP = 3
"""Spaces between columns."""
UNFOLDED = 19
"""Minimum width of a wrapped column. It keeps a timestamp on one line."""
CONTROL = {code: f"\\x{code:02x}" for code in (*range(32), *range(127, 160)) if chr(code) not in "\t\n"}
"""Escapes for terminal control characters.

Errors, events and logs repeat untrusted role and table names, which must not be able to hide or forge a line.
"""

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
    """Print plain mappings, lists and scalars as JSON or YAML."""
    if form is Format.JSON:
        sys.stdout.write(json.dumps(value, indent=2, ensure_ascii=False) + "\n")
    else:
        from pgherd.client.manifests.yaml_text import dump

        sys.stdout.write(dump(value))


def table(headers: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    """Print aligned columns, with a dash for ``None``.

    On a narrow terminal, long cells wrap within their column. Words are never split.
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


def _fitted(lines: Sequence[Sequence[str]], widths: Sequence[int], available: int) -> list[int]:
    """Shrink the widest columns until the table fits, but never below their longest word."""
    words = [max(len(word) for cell in column for word in cell.split() or ("",)) for column in zip(*lines, strict=True)]
    least = [min(width, max(word, UNFOLDED)) for width, word in zip(widths, words, strict=True)]
    fitted = list(widths)
    while sum(fitted) + GAP * (len(fitted) - 1) > available:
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
    """Print one line of the result on standard output."""
    from rich.text import Text

    console().print(Text(shown(message), style=style))


def verbatim(text: str, style: str = "") -> None:
    """Print text from a database as exactly one line. Anything in it that looks like a command stays as it is."""
    from rich.text import Text

    console().print(Text(one_line(text), style=style))


def note(message: str, style: str = "") -> None:
    """Print one line of progress or a warning on standard error."""
    from rich.text import Text

    errors().print(Text(shown(message), style=style))


def not_seen(sentence: str) -> None:
    """Report something that a result lacks."""
    note(f"not seen    {sentence}", style="yellow")


def heading(title: str, details: Mapping[str, object]) -> None:
    """Print a title followed by ``name: value`` lines. Empty values are omitted."""
    from rich.markup import escape
    from rich.text import Text

    console().print(f"[bold]{escape(title)}[/bold]")
    shown = {name: value for name, value in details.items() if value not in ("", None)}
    width = max((len(name) for name in shown), default=0)
    for name, value in shown.items():
        console().print(Text(harmless(f"  {name + ':':<{width + 1}} {value}")))


def shown(message: str) -> str:
    """Escape control characters in a message and add the global options to its commands."""
    return harmless(_commands.complete(message))


def called_with(commands: PrintedCommands) -> None:
    """Set how commands in messages are completed, for all that this program prints."""
    global _commands
    _commands = commands


def harmless(text: str) -> str:
    """Escape the :data:`CONTROL` characters."""
    return text.translate(CONTROL)


def one_line(text: str) -> str:
    """Escape line breaks too."""
    return harmless(text).replace("\n", "\\n")


def _cell(value: object) -> str:
    return "-" if value is None else shown(str(value))


def _style(cell: str) -> str:
    return "green" if cell in GOOD else "red" if cell in BAD else ""
