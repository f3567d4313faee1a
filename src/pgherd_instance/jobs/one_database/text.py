"""Undoes what editors and Windows do to plain SQL: byte order marks, other encodings and other line ends."""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterable, Iterator

from pgherd_instance.jobs.one_database.formats import peek
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.scripts import Statement

_MARKS = {
    codecs.BOM_UTF8: "utf-8-sig",
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}
_OTHER_FILES = {
    rb"PGDMP": "a custom dump that was saved as text, as PowerShell's > does. To fix: dump again with pg_dump -f FILE",
    rb"SQLite format|-- (MySQL|MariaDB) dump": "from another kind of database. To fix: convert it with pgloader",
    rb"\s*<|version https://git-lfs": "a web page or a link instead of a dump. To fix: download it again",
    rb"[^\0]*\0": "neither SQL nor an archive of pg_dump. To fix: unpack or decrypt it, or pass its --encoding",
}


def normalized(content: Iterator[bytes], encoding: str) -> tuple[Iterator[bytes], bool]:
    """Return the SQL, and whether it was converted to UTF-8. Raises InstanceError.

    The first line decides the line ends. In a file with LF, a CR is part of a value.
    """
    head, content = peek(content)
    encoding = next((name for mark, name in _MARKS.items() if head.startswith(mark)), encoding)
    if encoding:
        head, content = peek(_recoded(content, encoding))
    for start, problem in _OTHER_FILES.items():
        if re.match(start, head):
            raise InstanceError(f"the file is {problem}")
    if line_end := re.match(rb"[^\r\n]*+(\r{1,2}\n|\r)", head):
        content = _with_line_feeds(content, line_end[1])
    return content, bool(encoding)


def rows_of(statement: Statement) -> Iterable[bytes] | None:
    """Return the rows with one kind of line end. Only CSV can have an unescaped CR in a value."""
    if statement.rows is None or re.search(r"(?i)\bcsv\b", statement.text):
        return statement.rows
    return _with_line_feeds(statement.rows, b"\r\n")


def _recoded(content: Iterator[bytes], encoding: str) -> Iterator[bytes]:
    try:
        name = re.sub(r"(?i)^win(?=\d)", "cp", encoding)
        " ".encode(name)  # refuses codecs that are not for text
        yield from (text.encode() for text in codecs.iterdecode(content, name))
    except LookupError:
        raise InstanceError(f"--encoding: {encoding} is unknown. To fix: use a name such as windows-1252") from None
    except UnicodeError:
        raise InstanceError(f"the file is not valid {encoding}. To fix: save it as UTF-8") from None


def _with_line_feeds(content: Iterable[bytes], line_end: bytes) -> Iterator[bytes]:
    rest = b""
    for piece in content:
        text = rest + piece
        if b"\r" in text:  # much faster than the search for two bytes
            text = text.replace(line_end, b"\n")
        end = max(len(text.rstrip(b"\r")), len(text) - len(line_end))
        rest = text[end:]
        yield text[:end]
    yield rest
