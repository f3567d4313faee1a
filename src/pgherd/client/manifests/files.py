"""Loads the objects, with line numbers, from files named on the command line.

A directory stands for its ``.yaml``, ``.yml`` and ``.json`` files, recursively and sorted by name. Hidden files are
skipped. ``-`` is standard input. A ``List`` or ``postgresqlList`` is expanded into its items.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import Any, TextIO

from pgherd.client.manifests.kinds import is_ours, type_fault
from pgherd.client.manifests.line_numbers import Document, documents
from pgherd.errors import Fault, ManifestError, PgherdError

SUFFIXES = frozenset({".yaml", ".yml", ".json"})


@dataclass(frozen=True)
class ObjectInFile:
    """An object and its source file."""

    source: str
    document: Document

    @property
    def content(self) -> Any:
        return self.document.content

    @property
    def kind(self) -> str:
        """The object's kind, or an empty string."""
        kind = self.content.get("kind") if isinstance(self.content, Mapping) else None
        return kind if isinstance(kind, str) else ""

    def place(self, fault: Fault) -> str:
        """The ``file:line`` of an error."""
        return f"{self.source}:{self.document.line(fault.path)}"


def read_text(file: str) -> str:
    """Read a file, or standard input for ``-``. Raises PgherdError, also like :func:`decode`."""
    try:
        return decode(_content(sys.stdin) if file == "-" else Path(file).read_bytes(), file)
    except OSError as error:
        raise PgherdError(f"{file}: {error.strerror}") from None


def decode(content: bytes, file: str) -> str:
    """Decode UTF-8, or UTF-16 as PowerShell writes it. Raises ManifestError with the line of other bytes."""
    try:
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        fix = f"save the file as UTF-8, for example: iconv -f ISO-8859-1 -t UTF-8 {file}"
        problem = f"contains the byte 0x{error.object[error.start]:02X}, which is not UTF-8 text"
        raise ManifestError("standard input" if file == "-" else file, [Fault(f"line {line}", problem, fix)]) from None


@cache
def _content(stream: TextIO) -> bytes:
    """Read standard input. Cached, because a command may need it twice."""
    return stream.buffer.read()


def files_of(paths: Sequence[str]) -> list[str]:
    """Expand directories into their files, without duplicates."""
    return list(dict.fromkeys(file for path in paths for file in _files(path)))


def objects(file: str) -> list[ObjectInFile]:
    """Everything in one file. Raises ManifestError for text that is not YAML."""
    source = "standard input" if file == "-" else file
    return [
        ObjectInFile(source, content) for document in documents(read_text(file), source) for content in _flat(document)
    ]


def postgresqls(paths: Sequence[str]) -> list[ObjectInFile]:
    """Every ``postgresql`` in these files and directories. Raises PgherdError if there is none, or a misspelled one."""
    manifests = [manifest for file in files_of(paths) for manifest in objects(file)]
    for manifest in manifests:
        if is_ours(manifest.content) and (fault := type_fault(manifest.content)):
            raise PgherdError(f"{manifest.place(fault)}: {fault}")
    found = [manifest for manifest in manifests if manifest.kind == "postgresql"]
    if not found:
        raise PgherdError(f"{', '.join(paths)}: contains no postgresql. For a manifest, see examples/minimal.yaml")
    return found


def _files(path: str) -> Iterator[str]:
    directory = Path(path)
    if path == "-" or not directory.is_dir():
        yield path
        return
    for file in sorted(directory.rglob("*")):
        hidden = any(part.startswith(".") for part in file.relative_to(directory).parts)
        if file.suffix in SUFFIXES and file.is_file() and not hidden:
            yield str(file)


def _flat(document: Document) -> Iterator[Document]:
    content = document.content
    kind = content.get("kind") if isinstance(content, Mapping) else None
    if not str(kind).endswith("List") or not isinstance(content.get("items"), list):
        yield document
        return
    for index, item in enumerate(content["items"]):
        at = f"items[{index}]"
        lines = {path[len(at) :].lstrip("."): line for path, line in document.lines.items() if _below(path, at)}
        yield Document(item, lines, _faults_below(document.repeated, at), _faults_below(document.misread, at))


def _faults_below(faults: Sequence[Fault], at: str) -> tuple[Fault, ...]:
    """The errors of one list item, with paths relative to that item."""
    return tuple(replace(fault, path=fault.path[len(at) :].lstrip(".")) for fault in faults if _below(fault.path, at))


def _below(path: str, at: str) -> bool:
    return path == at or path.startswith((f"{at}.", f"{at}["))
