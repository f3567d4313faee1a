"""Adds the global options to commands that appear in messages.

Some messages come from the operator, which does not know the command line. After ``pgherd -n prod psql acid-shop``, the
hint ``pgherd status acid-shop`` would find nothing. So the options are added when a message is printed.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

COMMAND = re.compile(r"\bpgherd [a-z-]+ (?P<name>[a-z0-9][a-z0-9.-]*[a-z0-9])(?![\w/])(?P<rest>[^\n;]*)")
NAMED = re.compile(r"(^|\s)(-n|--namespace)\b")


class PrintedCommands:
    """Completes commands with this invocation's global ``options``. ``words`` are its arguments.

    A match is a command only if its name starts with one of the words, like the name of the cluster or its clone. This
    excludes prose such as ``pgherd restore archives it``.
    """

    def __init__(self, options: Mapping[str, str | None] | None = None, words: Sequence[str] = ()) -> None:
        self._given = options or {}
        self._options = " ".join(f"{name} {shlex.quote(value)}" for name, value in self._given.items() if value)
        self._names = tuple(word for word in words if not word.startswith("-"))

    def for_cluster(self, namespace: str, name: str) -> PrintedCommands:
        return PrintedCommands({**self._given, "-n": namespace}, [name])

    def complete(self, text: str) -> str:
        """The text with the options in each command that names a cluster."""
        return COMMAND.sub(self._completed, text) if self._options and self._names else text

    def complete_fixes(self, data: Any) -> Any:
        """Plain data with the options in the ``code`` of each fix. SQL and text from a database stay as they are."""
        if isinstance(data, list | tuple):
            return [self.complete_fixes(item) for item in data]
        if not isinstance(data, Mapping):
            return data
        if isinstance(data.get("code"), str) and not data.get("database"):
            return {**data, "code": self.complete(data["code"])}
        return {key: self.complete_fixes(value) for key, value in data.items()}

    def _completed(self, hit: re.Match[str]) -> str:
        if not hit["name"].startswith(self._names) or NAMED.search(hit["rest"].partition(" pgherd ")[0]):
            return hit[0]
        end = hit.end("name") - hit.start()
        return f"{hit[0][:end]} {self._options}{self.complete(hit['rest'])}"
