"""Parses YAML and records the line of every field.

As in Kubernetes tools, values never become dates, and a duplicate key is an error.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import yaml

from pgherd.client.manifests.sizes import text_fault
from pgherd.client.manifests.yaml_text import compose, construct, key_text
from pgherd.errors import Fault, ManifestError
from pgherd.fields.paths import path_of

TEMPLATE = "is a Helm template, not a manifest"
TEMPLATE_FIX = "validate the rendered chart: helm template RELEASE CHART | pgherd validate -f -"

_UNREADABLE = re.compile("[^\t\n\r\x20-\x7e\x85\xa0-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
_BLANK = re.compile("[\u00a0\u2000-\u200f\u2028-\u202f\u205f-\u2064\u3000\ufeff]")
"""Unicode spaces that YAML does not treat as whitespace. They often come from web pages."""
_TEMPLATE_ACTION = re.compile(r"\{\{.*?\}\}")


def is_template(text: str) -> bool:
    """True if the text contains an unrendered ``{{ … }}`` expression."""
    return _TEMPLATE_ACTION.search(text) is not None


@dataclass(frozen=True)
class Document:
    """One YAML document. ``lines`` maps field paths to line numbers, starting at 1.

    ``repeated`` lists duplicate keys. ``misread`` lists keys that YAML converts, such as ``yes``.
    """

    content: Any
    lines: dict[str, int] = field(repr=False)
    repeated: tuple[Fault, ...] = ()
    misread: tuple[Fault, ...] = ()

    def line(self, path: str) -> int:
        """Line of a path, or of its nearest existing parent."""
        while path and path not in self.lines:
            path = path[: max(path.rfind("."), path.rfind("["), 0)]
        return self.lines.get(path, self.lines.get("", 1))


def documents(text: str, source: str) -> list[Document]:
    """All documents that are not empty. Raises ManifestError for text that is not YAML or too large."""
    if fault := text_fault(text):
        raise ManifestError(source, [fault])
    try:
        contents = []
        for node in compose(text):
            places, repeated, misread = _places(node, len(text) + 1)
            content = construct(node)
            if content is not None:
                contents.append(Document(content, places, repeated, misread))
        return contents
    except yaml.MarkedYAMLError as error:
        if is_template(text):
            raise ManifestError(source, [Fault(_first_template(text), TEMPLATE, TEMPLATE_FIX)]) from None
        raise ManifestError(source, [_syntax_fault(text, error)]) from None
    except yaml.reader.ReaderError:
        raise ManifestError(source, [_character_fault(text)]) from None
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise ManifestError(source, [Fault("the text", f"is not YAML: {error}")]) from None


def _syntax_fault(text: str, error: yaml.MarkedYAMLError) -> Fault:
    mark = error.problem_mark or error.context_mark
    if mark is None:
        return Fault("the text", f"is not YAML: {error.problem or error.context}")
    lines = text.split("\n")
    line = lines[mark.line] if mark.line < len(lines) else ""
    near = "".join(lines[: mark.line + 1][-2:])  # a parser notices some mistakes in the line after them
    fix = "fix the indentation or the quotes there"
    if line.startswith("```"):
        fix = "remove the lines with ```: they belong to Markdown"
    elif blank := _BLANK.search(near):
        fix = f"replace the invisible character U+{ord(blank[0]):04X} in this line or the one before it by a space"
    if isinstance(error, yaml.constructor.ConstructorError):
        fix = "write text in quotes"
    if "\t" in line[: len(line) - len(line.lstrip())] or re.match(r"\s*-\t", line):
        fix = "replace the tab by spaces: YAML does not allow tabs as indentation"
    return Fault(f"line {mark.line + 1}, column {mark.column + 1}", f"is not YAML: {error.problem}", fix)


def _character_fault(text: str) -> Fault:
    """The first character that YAML does not allow."""
    match = _UNREADABLE.search(text)
    if match is None:
        return Fault("the text", "is not YAML")
    before = text[: match.start()]
    where = f"line {before.count(chr(10)) + 1}, column {len(before) - (before.rfind(chr(10)) + 1) + 1}"
    fix = f'remove it, or write it as "\\x{ord(match[0]):02x}" in double quotes'
    return Fault(where, f"contains the control character U+{ord(match[0]):04X}", fix)


def _first_template(text: str) -> str:
    number, line = next((number, line) for number, line in enumerate(text.splitlines(), 1) if is_template(line))
    return f"line {number}, column {line.index('{{') + 1}"


def _places(root: yaml.Node, most: int) -> tuple[dict[str, int], tuple[Fault, ...], tuple[Fault, ...]]:
    """Return the line of each path, the duplicate keys and the converted keys.

    Raises ValueError for more than ``most`` paths. A text has fewer paths than characters, unless nested aliases
    (``*a``) multiply them. A few lines of those could hang the console.
    """
    lines: dict[str, int] = {"": root.start_mark.line + 1}
    repeated: list[Fault] = []
    misread: list[Fault] = []
    for parts, line, written in _walk(root, ()):
        path = path_of(parts)
        if path in lines and isinstance(parts[-1], str):
            repeated.append(Fault(path, f"appears twice, in lines {lines[path]} and {line}", "keep one of them"))
        if written != parts[-1]:
            misread.append(
                Fault(path, f"is written as {written}", f'write "{written}" in quotes if you mean this text')
            )
        lines.setdefault(path, line)
        if len(lines) > most:
            raise ValueError("its aliases expand to too much data")
    return lines, tuple(repeated), tuple(misread)


def _walk(node: yaml.Node, parts: tuple[str | int, ...]) -> Iterator[tuple[tuple[str | int, ...], int, str | int]]:
    """Path and line of everything in a node, and the last part of the path as it is written."""
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            child = (*parts, key_text(key))
            yield child, key.start_mark.line + 1, str(key.value)
            yield from _walk(value, child)
    elif isinstance(node, yaml.SequenceNode):
        for index, value in enumerate(node.value):
            child = (*parts, index)
            yield child, value.start_mark.line + 1, index
            yield from _walk(value, child)
