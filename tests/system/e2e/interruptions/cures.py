"""Finds the commands that a status prints, as a user who reads it would."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

HARMLESS = ("status", "logs", "doctor", "explain", "history", "backups", "get")
"""These commands only read."""
NEVER = ("--force", "--confirm", "--dry-run", "delete")
"""With these, the user gives up the invariants, or changes nothing."""
_WORD = r"[\w=:+/-]+(?:\.[\w=:+/-]+)*"
_PLACE = re.compile(r" (-n|--kubeconfig) \S+")
"""The judge passes these options itself."""
_WITH_VALUE = "--to|--at|--follow|--to-cluster|--member"
_COMMAND = re.compile(rf"\bpgherd ([a-z]+)((?: acid-[\w-]+| (?:{_WITH_VALUE}) {_WORD}| --[a-z-]+| [\w.]+={_WORD})+)")


def cures(text: str, placeholders: Mapping[str, str]) -> Iterator[tuple[str, ...]]:
    """Yield the words of each command in the text that changes something and forces nothing."""
    for verb, rest in _COMMAND.findall(_PLACE.sub("", text)):
        words = tuple(placeholders.get(word, word) for word in (verb, *rest.split()))
        if verb not in HARMLESS and not set(words) & set(NEVER):
            yield words


def asks_for_version(text: str) -> bool:
    """True if the text tells the user to put the running version into the manifest."""
    return bool(
        re.search(r"[Ss]et (spec\.postgresql\.version|it) (back )?to|spec\.postgresql\.version: .*; write \d", text)
    )
