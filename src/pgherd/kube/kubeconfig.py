"""Finds and merges kubeconfig files as kubectl does, and selects a context.

Both clients use this reader. The official client's differs from kubectl: it lets the last file choose the context, and
drops the keys that it does not know. Importing it also takes longer than running a short command.

A key that kubectl does not know is ignored. An error names its file and key, but never a value, which may be a secret.
"""

from __future__ import annotations

import base64
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from pgherd.errors import PgherdError


@dataclass(frozen=True)
class Entry:
    """A mapping in a kubeconfig, such as a ``cluster``. ``place`` is its name in errors.

    An empty value counts as absent. All methods raise :class:`PgherdError` for a value of the wrong type.
    """

    file: Path
    place: str
    values: Mapping[str, Any] = field(repr=False)

    def has(self, key: str) -> bool:
        return self.values.get(key) not in (None, "", [], {})

    def error(self, key: str, problem: str, fix: str) -> PgherdError:
        return PgherdError(f"{self.file}: cannot be used: {self._name(key)}: {problem}. To fix: {fix}")

    def text(self, key: str) -> str:
        return self._text(key, self.values.get(key))

    def texts(self, key: str) -> list[str]:
        return [self._text(key, value) for value in self._list(key)]

    def flag(self, key: str) -> bool:
        value = self.values.get(key)
        if not isinstance(value, bool | None):
            raise self.error(key, "is neither true nor false", "write one of these words without quotes")
        return bool(value)

    def entry(self, key: str) -> Entry:
        return self._entry(key, self.values.get(key))

    def entries(self, key: str) -> list[Entry]:
        return [self._entry(key, value) for value in self._list(key)]

    def path(self, key: str) -> Path:
        """Return the named file. A relative path starts at this entry's kubeconfig."""
        return self.file.parent / self.text(key)

    def read(self, key: str) -> bytes:
        """Return the content of the named file."""
        try:
            return self.path(key).read_bytes()
        except OSError as error:
            raise self.error(key, f"cannot read {self.path(key)}: {error.strerror}", "correct the path") from None

    def content(self, key: str) -> bytes:
        """Return the decoded value of ``KEY-data``, else the content of the file in ``KEY``, else nothing."""
        if not self.has(f"{key}-data"):
            return self.read(key) if self.has(key) else b""
        try:
            return base64.b64decode(self.text(f"{key}-data"))
        except ValueError:
            raise self.error(f"{key}-data", "is not base64", "copy the whole value again") from None

    def _name(self, key: str) -> str:
        return f"{self.place}.{key}" if self.place else key

    def _text(self, key: str, value: object) -> str:
        if type(value) is int:  # kubectl refuses a name such as 2024 without quotes, but pgherd has always accepted it
            return str(value)
        if not isinstance(value, str | None):
            raise self.error(key, "is not text", "write the value in quotes")
        return value or ""

    def _list(self, key: str) -> list[Any]:
        value = self.values.get(key)
        if not isinstance(value, list | None):
            raise self.error(key, "is no list", "write [VALUE]")
        return value or []

    def _entry(self, key: str, value: object) -> Entry:
        if not isinstance(value, dict | None):
            raise self.error(key, "is no mapping", "write KEY: VALUE")
        return Entry(self.file, self._name(key), value or {})


@dataclass(frozen=True)
class Context:
    """The selected context. Its entries can come from different files."""

    cluster: Entry
    user: Entry
    namespace: str


def kubeconfig_files(given: str | Path | None) -> list[Path]:
    """Return the given file, else the existing files of ``$KUBECONFIG``, else ``~/.kube/config`` if it exists.

    Raises :class:`PgherdError` if files are named, and none exists.
    """
    if given is not None:
        files, named = [Path(given)], f"{given}"
    elif paths := os.environ.get("KUBECONFIG"):
        files, named = [Path(path) for path in paths.split(os.pathsep) if path], f"{paths} (from KUBECONFIG)"
    else:
        files, named = [Path.home() / ".kube/config"], ""
    existing = [file.expanduser().absolute() for file in files if file.expanduser().is_file()]
    if named and not existing:
        raise PgherdError(f"kubeconfig {named}: no such file")
    return existing


def select_context(files: Sequence[Path], name: str | None) -> Context:
    """Return the named context, or the current one. The first file that defines something wins.

    If the context's user does not exist, requests are anonymous. Raises :class:`PgherdError`.
    """
    documents = [_document(file) for file in files]
    name = name or next((one.text("current-context") for one in documents if one.has("current-context")), "")
    if not name:
        raise documents[0].error("current-context", "is not set", "pass --context, or run: kubectl config use-context")
    context = _find(documents, "context", name)
    if context is None:
        raise documents[0].error("contexts", f"has no {name!r}", "choose one from: kubectl config get-contexts")
    cluster = _find(documents, "cluster", context.text("cluster"))
    if cluster is None:
        problem = f"there is no cluster {context.text('cluster')!r}"
        raise context.error("cluster", problem, "choose one from: kubectl config get-clusters")
    user = _find(documents, "user", context.text("user")) or Entry(context.file, "user", {})
    return Context(cluster, user, context.text("namespace") or "default")


def _find(documents: Sequence[Entry], kind: str, name: str) -> Entry | None:
    for document in documents:
        for item in document.entries(f"{kind}s"):
            if item.text("name") == name:
                return Entry(document.file, kind, item.entry(kind).values)
    return None


class _Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """Reads a date as text, as kubectl does."""


_Loader.add_constructor("tag:yaml.org,2002:timestamp", _Loader.construct_scalar)


def _document(file: Path) -> Entry:
    try:
        content = yaml.load(file.read_bytes(), _Loader)
    except OSError as error:
        raise PgherdError(f"{file}: cannot be used: {error.strerror}") from None
    except (yaml.YAMLError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)  # the error's own text can quote a token
        where = f" in line {mark.line + 1}" if mark else ""
        raise PgherdError(f"{file}: cannot be used: invalid YAML{where}") from None
    if not isinstance(content, dict | None):
        raise PgherdError(f"{file}: cannot be used: it is no kubeconfig")
    return Entry(file, "", content or {})
