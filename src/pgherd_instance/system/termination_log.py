"""Finds out why PostgreSQL does not start, and passes the reason to Kubernetes.

PostgreSQL logs to standard error until its logging collector runs, and then to files on the volume. Kubernetes shows
the content of :func:`termination_log` in ``lastState.terminated.message``. The node creates that file, so it exists
only in a container.
"""

from __future__ import annotations

import contextlib
import csv
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

MAX_LENGTH = 500
"""Maximum length of a reason, which has to fit in one line of a status."""
READ_AT_MOST = 1 << 20
_LINE = re.compile(r"\b(LOG|WARNING|ERROR|FATAL|PANIC|DETAIL|HINT|CONTEXT):\s+(.*)")
_ENDS_A_START = ("FATAL", "PANIC")
_PASSWORD = re.compile(r"(?i)(password\s*=\s*)('(?:[^'\\]|\\.)*'|\S+)")
_RULE = re.compile(r'line (\d+) of configuration file "(.*hba\.conf)"')
# Columns of csvlog (PostgreSQL's manual, 19.8.4).
_SEVERITY, _MESSAGE, _DETAIL, _HINT, _CONTEXT, _BACKEND = 11, 13, 14, 15, 18, 23
_STARTING = ("startup", "postmaster", "checkpointer", "not initialized")
"""Backend types that a start depends on. Sessions that are rejected during startup also log FATAL."""


def of_lines(lines: Iterable[str]) -> str:
    """Extract the reason from PostgreSQL's standard error, or return ''.

    Errors in a configuration file are logged as ``LOG``. The ``FATAL`` after them only says that there were errors.
    """
    errors: list[str] = []
    reason: list[str] = []
    for line in lines:
        match = _LINE.search(line)
        if match is None:
            continue
        severity, text = match[1], match[2].strip()
        if severity in _ENDS_A_START:
            reason = [*(errors if "contains errors" in text else ()), text]
        elif severity in ("DETAIL", "HINT") and reason:
            reason.append(text)
        elif severity in ("LOG", "ERROR") and not reason:
            errors.append(text)
    return one_line(reason)


def of_rows(rows: Iterable[Sequence[str]]) -> str:
    """Extract the reason from rows of a ``csvlog``."""
    reason, bad_rules = "", list[str]()
    for row in rows:
        if len(row) > _CONTEXT and (place := _RULE.match(row[_CONTEXT])):
            bad_rules.append(_bad_rule(Path(place[2]), int(place[1]), row[_MESSAGE]))
        elif bad_rules and len(row) > _MESSAGE and row[_MESSAGE].startswith("could not load"):
            reason = one_line(["could not load pg_hba.conf, which comes from spec.patroni.pg_hba", *bad_rules])
            bad_rules.clear()
        elif len(row) > _BACKEND and row[_SEVERITY] in _ENDS_A_START and row[_BACKEND] in _STARTING:
            reason = one_line([row[_MESSAGE], row[_DETAIL], row[_HINT]])
    return reason


def _bad_rule(file: Path, number: int, complaint: str) -> str:
    """Name the rule by its first words, because the file has more lines than the manifest."""
    from pgjobs.access_rules import without_credentials  # on demand, to keep the supervisor small

    try:
        line = file.read_text(errors="replace").split("\n")[number - 1]
    except (OSError, IndexError):
        return f"correct line {number}"
    words = (word for word in line.split()[:4] if "=" not in word)
    return f'correct the line "{" ".join(words)} …": {without_credentials(complaint, line)}'


def one_line(sentences: Iterable[str]) -> str:
    """Join the sentences into one line, with passwords masked and the length limited."""
    text = "; ".join(" ".join(sentence.split()) for sentence in sentences if sentence)
    text = _PASSWORD.sub(r"\1***", text)
    return text if len(text) <= MAX_LENGTH else f"{text[: MAX_LENGTH - 1]}…"


def sizes(directory: Path) -> Mapping[Path, int]:
    """Return the sizes of PostgreSQL's log files, for comparison after a start."""
    found = {}
    with contextlib.suppress(OSError):
        for file in directory.iterdir():
            with contextlib.suppress(OSError):
                found[file] = file.stat().st_size
    return found


def of_files(directory: Path, before: Mapping[Path, int]) -> str:
    """Extract the reason from the log entries written since ``before``."""
    reason = ""
    for file, text in written_since(directory, before):
        reason = (of_rows(rows(text)) if file.suffix == ".csv" else of_lines(text.splitlines())) or reason
    return reason


def written_since(directory: Path, before: Mapping[Path, int]) -> Iterator[tuple[Path, str]]:
    """Yield the end of the text that each file got since it had these :func:`sizes`."""
    for file, size in sizes(directory).items():
        # A file that shrank was truncated by log rotation.
        begin = before.get(file, 0) if size >= before.get(file, 0) else 0
        if size != begin:
            with contextlib.suppress(OSError):
                yield file, text_of(file, max(begin, size - READ_AT_MOST), READ_AT_MOST)


def text_of(file: Path, begin: int, length: int) -> str:
    """Read a part of a log file. A crash can leave null bytes in it. Raises OSError."""
    with file.open("rb") as log:
        return os.pread(log.fileno(), length, begin).decode("utf-8", "replace").replace("\0", "")


def rows(text: str) -> Iterator[Sequence[str]]:
    """Parse a ``csvlog``. With Python's default limit, a long statement would hide all entries after it."""
    csv.field_size_limit(max(csv.field_size_limit(), len(text)))
    with contextlib.suppress(csv.Error):
        yield from csv.reader(text.splitlines(keepends=True))


def termination_log() -> Path:
    """Kubernetes' default ``terminationMessagePath``."""
    return Path(os.environ.get("PGHERD_POD_ROOT") or "/", "dev/termination-log")


def write(reason: str) -> None:
    """Set the container's termination message. An empty reason clears it."""
    with contextlib.suppress(OSError), termination_log().open("r+") as file:
        file.truncate()
        file.write(reason)


def read() -> str:
    """Return the current termination message."""
    try:
        return termination_log().read_text()
    except (OSError, ValueError):
        return ""
