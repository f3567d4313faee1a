"""Output formats: aligned tables for users, JSON and YAML for scripts.

Output is wrapped and coloured only on a terminal, so piped output works with ``cut`` and ``diff``.

Rich is imported only for a terminal, because its import takes a tenth of the time of a quick command.
"""

from __future__ import annotations

import json
import os
import sys
import textwrap
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from enum import StrEnum
from functools import cache
from itertools import compress, product, zip_longest
from typing import TYPE_CHECKING, Any, TextIO, TypeVar

from pgherd.cli.printed_commands import PrintedCommands

if TYPE_CHECKING:
    from rich.console import Console

T = TypeVar("T")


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
MIN_WIDTHS = (19, 10)
"""Minimum widths of a wrapped column, in order of preference. The first keeps a timestamp on one line."""
LONG_WORD = 40
"""A longer word in the last column does not widen it. It moves to the left instead, on its own line."""
CONTROL = {code: f"\\x{code:02x}" for code in (*range(32), *range(127, 160)) if chr(code) not in "\t\n"}
"""Escapes for terminal control characters.

Errors, events and logs repeat untrusted role and table names, which must not be able to hide or forge a line.
"""

_FORCE_TERMINAL = ("FORCE_COLOR", "TTY_COMPATIBLE")
_commands = PrintedCommands()
_is_reserved = False

GOOD = frozenset({"Running", "True", "ok", "running", "streaming"})
BAD = frozenset({"CreateFailed", "UpdateFailed", "SyncFailed", "Invalid", "missing", "crashed", "start failed"})


@cache
def console() -> Console:
    """Standard output, unless it is reserved for a document."""
    from rich.console import Console

    return Console(stderr=_is_reserved, highlight=False, soft_wrap=True)


@cache
def errors() -> Console:
    """Standard error: progress, questions and warnings."""
    from rich.console import Console

    return Console(stderr=True, highlight=False, soft_wrap=True)


def is_terminal() -> bool:
    """True if the text for users goes to a terminal."""
    return not _is_plain(_stream(is_error=False)) and console().is_terminal


def _stream(*, is_error: bool) -> TextIO:
    return sys.stderr if is_error or _is_reserved else sys.stdout


def _is_plain(stream: TextIO | None) -> bool:
    """True for a file or pipe that no variable declares to be a terminal."""
    return stream is not None and not stream.isatty() and not any(map(os.environ.get, _FORCE_TERMINAL))


def _print(*parts: tuple[str, str], style: str = "", is_error: bool = False) -> None:
    """Print one line from texts with their styles."""
    screen, stream = errors if is_error else console, _stream(is_error=is_error)
    if not _is_plain(stream):
        from rich.text import Text

        screen().print(Text.assemble(*parts, style=style))
        return
    try:
        stream.write("".join(text for text, _ in parts).expandtabs() + "\n")
        stream.flush()
    except BrokenPipeError:
        screen().on_broken_pipe()


@contextmanager
def reserved_for_document() -> Iterator[None]:
    """Send all text for users to standard error, so that standard output holds nothing but the JSON or YAML."""
    global _is_reserved
    _is_reserved = True
    console.cache_clear()
    try:
        yield
    finally:
        _is_reserved = False
        console.cache_clear()


def result(value: T, form: Format, render: Callable[[T], object] | None = None) -> None:
    """Print a command's typed result: for programs as one document, otherwise with ``render``.

    A command that has told users its outcome while it worked needs no ``render``.
    """
    if form.for_programs:
        data(_document(value), form)
    elif render is not None:
        render(value)


class Results:
    """The newest result for each cluster or object of a command. See :func:`results`."""

    def __init__(self, form: Format = Format.TABLE) -> None:
        self._form = form
        self.documents: dict[object, Any] = {}

    def record(self, subject: object, value: object) -> None:
        if self._form.for_programs:
            self.documents[subject] = _document(value)


UNRECORDED = Results()
"""For work whose result no program reads."""


@contextmanager
def results(form: Format, *, as_array: bool = False) -> Iterator[Results]:
    """Print what the block records as one document, even if it then fails. Without ``as_array``, print the last."""
    recorded, is_complete = Results(form), False
    try:
        yield recorded
        is_complete = True
    finally:
        documents = list(recorded.documents.values())
        if documents or (as_array and is_complete and form.for_programs):
            data(documents if as_array else documents[-1], form)


def _document(value: object) -> Any:
    from pgherd.client.results.document import document

    return _commands.complete_fixes(document(value))


def manifest(value: Mapping[str, Any]) -> None:
    """Print a manifest as YAML that users can save. If programs get a document, the manifest is part of that."""
    if not _is_reserved:
        data(value, Format.YAML)


def block(text: str) -> None:
    """Print lines that users copy or save, exactly as they are."""
    _stream(is_error=False).write(text)


def data(value: Any, form: Format) -> None:
    """Print plain mappings, lists and scalars as JSON or YAML."""
    if form is Format.JSON:
        sys.stdout.write(json.dumps(value, indent=2, ensure_ascii=False) + "\n")
    else:
        from pgherd.client.manifests.yaml_text import dump

        sys.stdout.write(dump(value))


def table(headers: Sequence[str], rows: Sequence[Sequence[object]], *, optional: Sequence[str] = ()) -> None:
    """Print aligned columns, with a dash for ``None``.

    On a narrow terminal, long cells wrap within their column. If that is not enough, empty columns are left out, and
    then the ``optional`` ones in their order. The last resort is a line for each cell. Words are never split, so that
    names can be copied.
    """
    lines = [list(headers), *([_cell(value) for value in row] for row in rows)]
    columns = list(zip(*lines, strict=True))
    available = console().width if is_terminal() else sys.maxsize
    omissible = [*(header for header, *cells in columns if cells and not any(cells)), *optional]
    for min_width, count in product(MIN_WIDTHS, range(len(omissible) + 1)):
        kept = [column for column in columns if column[0] not in omissible[:count]]
        if widths := _fitted(kept, available, min_width):
            _print_columns(kept, widths, available)
            return
    _print_records(headers, lines[1:], available)


def _fitted(columns: Sequence[Sequence[str]], available: int, min_width: int) -> list[int] | None:
    """Shrink the widest columns until the table fits. Return None if their words are too long for that."""
    widths = [max(map(len, column)) for column in columns]
    words = [max(map(len, " ".join(column).split()), default=0) for column in columns]
    words[-1:] = [min(word, LONG_WORD) for word in words[-1:]]
    while sum(widths) + GAP * (len(widths) - 1) > available:
        spare = [column for column, width in enumerate(widths) if width > max(words[column], min_width)]
        if not spare:
            return None
        widths[max(spare, key=lambda column: widths[column])] -= 1
    return widths


def _print_columns(columns: Sequence[Sequence[str]], widths: Sequence[int], available: int) -> None:
    for number, row in enumerate(zip(*columns, strict=True)):
        style = "bold" if number == 0 else ""
        for *first, last in zip_longest(*map(_folded, row, widths), fillvalue=""):
            if len(last) <= widths[-1]:
                _print_line([*first, last], widths, style)
                continue
            if any(first):
                _print_line(first, widths, style)
            verbatim(last.rjust(available))


def _print_line(cells: Sequence[str], widths: Sequence[int], style: str) -> None:
    last = max((column for column, cell in enumerate(cells) if cell), default=0)
    padded = [*(cell.ljust(width + GAP) for cell, width in zip(cells[:last], widths, strict=False)), cells[last]]
    _print(*zip(padded, map(_style, cells), strict=False), style=style)


def _print_records(headers: Sequence[str], rows: Sequence[Sequence[str]], available: int) -> None:
    """Print each cell beside its header, with an empty line between the rows."""
    width = max(map(len, headers))
    widths = [width, max(available - width - GAP, min(MIN_WIDTHS))]
    for number, row in enumerate(rows):
        if number:
            say()
        _print_columns([list(compress(headers, row)), list(filter(None, row))], widths, available)


def _folded(cell: str, width: int) -> list[str]:
    if len(cell) <= width:
        return [cell]
    return textwrap.wrap(cell, width, break_long_words=False, break_on_hyphens=False)


def say(message: str = "", style: str = "") -> None:
    """Print one line of the result on standard output."""
    _print((shown(message), style))


def verbatim(text: str, style: str = "") -> None:
    """Print text from a database as exactly one line. Anything in it that looks like a command stays as it is."""
    _print((one_line(text), style))


def warn(text: str) -> None:
    note(text, style="yellow")


def note(message: str, style: str = "") -> None:
    """Print one line of progress or a warning on standard error."""
    _print((shown(message), style), is_error=True)


def not_seen(sentence: str) -> None:
    """Report something that a result lacks."""
    note(f"not seen    {sentence}", style="yellow")


def heading(title: str, details: Mapping[str, object]) -> None:
    """Print a title followed by ``name: value`` lines. Empty values are omitted."""
    _print((harmless(title), "bold"))
    shown = {name: value for name, value in details.items() if value not in ("", None)}
    width = max((len(name) for name in shown), default=0)
    for name, value in shown.items():
        _print((harmless(f"  {name + ':':<{width + 1}} {value}"), ""))


def shown(message: str) -> str:
    """Escape control characters in a message and add the global options to its commands."""
    return harmless(_commands.complete(message))


@contextmanager
def about_cluster(namespace: str, name: str) -> Iterator[None]:
    """Complete the commands that the block prints for one of several clusters, so that none reaches a namesake."""
    general = _commands
    called_with(general.for_cluster(namespace, name))
    try:
        yield
    finally:
        called_with(general)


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
