"""Splits an SQL script into statements, as psql does. Pure, and linear in the size of the script.

It reads what people save and what ``pg_dump`` writes: a byte order mark, any kind of line end, and the rows of
``COPY … FROM stdin``. Errors never quote the script, which may come from a Secret.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

_TOKEN = re.compile(
    r"""(?P<comment>--[^\n\r]*)
    | (?P<block>/\*)
    | (?P<quoted>[eE]'(?:[^'\\]|\\.|'')*+'|'[^']*+'|"[^"]*+")
    | (?P<dollar>\$(?:[^\W\d]\w*)?\$)
    | (?P<word>[^\W\d][\w$]*)
    | (?P<command>\\[^\n]*)
    | (?P<unclosed>['"])
    | \S""",
    re.VERBOSE | re.DOTALL,
)
_COMMENT_EDGE = re.compile(r"/\*|\*/")
_END_OF_ROWS = re.compile(r"^\\\.$|\Z", re.MULTILINE)
_HARMLESS_COMMAND = re.compile(r"\\((un)?restrict \w+|set ON_ERROR_STOP \w+)\s*")
"""``pg_dump`` surrounds its output with the first two."""
_BEGINS_OR_COMMITS = ("begin", "start", "commit", "end")
_ROUTINE = re.compile(r"create (or replace )?(function|procedure)\b")


class ScriptError(Exception):
    """The script cannot be split. The message has the line and the fix."""


@dataclass(frozen=True)
class Statement:
    """``words`` are its unquoted words outside parentheses, in lower case. ``rows`` are the input of a ``COPY``."""

    line: int
    text: str = field(repr=False)
    words: tuple[str, ...] = field(repr=False)
    rows: str | None = field(default=None, repr=False)


def statements(script: str) -> list[Statement]:
    """Return the statements. Raises ScriptError."""
    if "\0" in script or "\ufffd" in script:
        raise ScriptError("it is not UTF-8; save it as UTF-8")
    line_end = "\r\n" if "\n" in script.rstrip("\n") or "\r\n" in script else "\r"
    return list(_Reader(script.removeprefix("\ufeff").replace(line_end, "\n")).statements())


def init_statements(script: str) -> list[Statement]:
    """Return the statements of an ``initSql``, whose transaction makes ``BEGIN`` and ``COMMIT`` redundant.

    Raises ScriptError. An empty script is usually a failed dump, and would count as done forever.
    """
    if not script.removeprefix("\ufeff").strip():
        raise ScriptError("it is empty; fill it, or remove the entry")
    found = statements(script)
    for one in found:
        is_rollback = one.words[:1] in (("rollback",), ("abort",)) and "to" not in one.words
        if is_rollback or one.words[:2] in (("prepare", "transaction"), ("commit", "prepared")):
            raise ScriptError(f"line {one.line}: all scripts run in one transaction; use a savepoint")
    return [one for one in found if not one.words or one.words[0] not in _BEGINS_OR_COMMITS]


class _Reader:
    def __init__(self, text: str) -> None:
        self._text, self._position = text, 0
        self._line, self._counted = 1, 0

    def statements(self) -> Iterator[Statement]:
        while (first := self._token()) is not None:
            line, words, end = self._line_at(first.start()), *self._until_semicolon(first)
            if end > first.start():
                is_copy = words[:1] == ("copy",) and "stdin" in words
                yield Statement(line, self._text[first.start() : end], words, self._rows() if is_copy else None)

    def _until_semicolon(self, first: re.Match[str]) -> tuple[tuple[str, ...], int]:
        """Return the words and the end of the statement. A rule or a body with ``BEGIN ATOMIC`` has more semicolons."""
        words: list[str] = []
        parentheses = blocks = 0
        token: re.Match[str] | None = first
        while token is not None and (token[0] != ";" or parentheses > 0 or blocks > 0):
            parentheses += (token[0] == "(") - (token[0] == ")")
            if token.lastgroup == "word" and parentheses <= 0:
                words.append(word := token[0].lower())
                if word in ("atomic", "case", "end") and _ROUTINE.match(" ".join(words[:4])):
                    opens = words[-2:] == ["begin", "atomic"] or (word == "case" and blocks > 0)
                    blocks += opens - (word == "end" and blocks > 0)
            token = self._token()
        return tuple(words), len(self._text) if token is None else token.start()

    def _token(self) -> re.Match[str] | None:
        """Return the next token that is no comment. Of a text in dollar quotes, it is only the first quote."""
        while token := _TOKEN.search(self._text, self._position):
            self._position, kind = token.end(), token.lastgroup
            if kind == "block":
                self._skip_comment(token.start())
            elif kind == "command" and not _HARMLESS_COMMAND.fullmatch(token[0]):
                raise self._error(token.start(), "commands of psql cannot run here; remove the line")
            elif kind == "unclosed" or (kind == "dollar" and (end := self._text.find(token[0], token.end())) < 0):
                raise self._error(token.start(), "a quote is not closed")
            elif kind not in ("comment", "command"):
                self._position = end + len(token[0]) if kind == "dollar" else token.end()
                return token
        self._position = len(self._text)
        return None

    def _skip_comment(self, start: int) -> None:
        depth = 0
        for edge in _COMMENT_EDGE.finditer(self._text, start):
            depth += 1 if edge[0] == "/*" else -1
            if not depth:
                self._position = edge.end()
                return
        raise self._error(start, "a comment is not closed")

    def _rows(self) -> str:
        start = self._text.find("\n", self._position) + 1 or len(self._text)
        end = next(_END_OF_ROWS.finditer(self._text, start))
        self._position = end.end()
        return self._text[start : end.start()]

    def _line_at(self, position: int) -> int:
        self._line += self._text.count("\n", self._counted, position)
        self._counted = position
        return self._line

    def _error(self, position: int, problem: str) -> ScriptError:
        return ScriptError(f"line {self._line_at(position)}: {problem}")
