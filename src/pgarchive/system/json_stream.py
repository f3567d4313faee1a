"""Read one collection out of a large JSON document, without holding the document.

Backups of a million files have lists of hundreds of megabytes (``files_metadata.json``, ``backup_manifest``). Only one
entry of such a list is in memory at a time.
"""

from __future__ import annotations

import codecs
import json
from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any

_DECODER = json.JSONDecoder()
_SPACE = " \t\r\n"


def entries(chunks: Iterable[bytes], key: str) -> Iterator[Any]:
    """Yield the list items or object pairs under a top-level key.

    Yields nothing if the key is missing or null. Raises ValueError for invalid or truncated JSON.
    """
    text = _Text(chunks)
    text.skip("{")
    while text.next() != "}":
        name = text.value()
        text.skip(":")
        if name == key and text.next() in "[{":
            yield from _collection(text)
            return
        if text.next() in "[{":
            deque(_collection(text), maxlen=0)
        else:
            text.value()
        if text.next() == ",":
            text.skip(",")


def _collection(text: _Text) -> Iterator[Any]:
    opening = text.next()
    text.skip(opening)
    closing = "]" if opening == "[" else "}"
    while text.next() != closing:
        value = text.value()
        if opening == "{":
            text.skip(":")
            value = value, text.value()
        yield value
        if text.next() == ",":
            text.skip(",")
    text.skip(closing)


class _Text:
    """The part of the document that was read and not used yet."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = iter(chunks)
        self._decode = codecs.getincrementaldecoder("utf-8")("surrogateescape").decode
        self._text = ""
        self._at = 0

    def next(self) -> str:
        """Peek at the next non-whitespace character."""
        while True:
            while self._at < len(self._text):
                if self._text[self._at] not in _SPACE:
                    return self._text[self._at]
                self._at += 1
            if not self._read():
                raise ValueError("the JSON document ends early")

    def skip(self, expected: str) -> None:
        if self.next() != expected:
            raise ValueError(f"the JSON document has {self.next()!r} where {expected!r} belongs")
        self._at += 1

    def value(self) -> Any:
        self.next()
        while True:
            try:
                value, end = _DECODER.raw_decode(self._text, self._at)
            except json.JSONDecodeError:
                if not self._read():
                    raise
                continue
            if end == len(self._text) and self._read():
                # A number may go on in the next chunk.
                continue
            self._at = end
            return value

    def _read(self) -> bool:
        """Double the text at least, so that a long value is not parsed once for each chunk. False at the end."""
        unused = self._text[self._at :]
        pieces, desired = [unused], max(1, len(unused))
        while desired > 0 and (chunk := next(self._chunks, None)) is not None:
            pieces.append(self._decode(chunk))
            desired -= len(pieces[-1])
        self._text, self._at = "".join(pieces), 0
        return len(pieces) > 1
