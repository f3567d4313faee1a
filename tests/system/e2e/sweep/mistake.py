"""Describes a mistaken edit of a manifest, and the answer that it must get."""

from __future__ import annotations

import copy
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from string import Template
from typing import Any

Edit = Mapping[str, Any]
"""Path below ``spec`` → value. Items of lists and maps are in brackets: ``sidecars[0].image``, ``users[shop]``."""

_ITEM = re.compile(r"\[[^]]*\]")
_PART = re.compile(r"\[([^]]*)\]|([^.[]+)")


class Answer(Enum):
    REJECTED = auto()
    """The API server does not store the manifest, and names the field."""
    NAMED = auto()
    """The status names the field."""
    APPLIED = auto()
    """The value works, so pgherd cannot know that it is a mistake. The rollout completes."""
    OUTAGE = auto()
    """The edit asks for an outage, and the forecast says so."""


@dataclass(frozen=True)
class Mistake:
    """One edit. It can have several mistakes if none hides another, which saves rolling updates.

    ``beside`` is the correct part of the edit. ``given`` is already running before it. ``cause`` is a pattern for the
    reason that the message must give. Without one, the message must be about the field itself. ``needs`` is the
    capability of the platform that can judge the edit.
    """

    name: str
    wrong: Edit
    cause: str = ""
    answer: Answer = Answer.NAMED
    with_replica: Answer | None = None
    """The answer of a cluster of two members, if it differs."""
    beside: Edit = field(default_factory=dict)
    given: Edit = field(default_factory=dict)
    needs: str = "folders"

    @property
    def fields(self) -> set[str]:
        """The wrong fields, as the schema has them."""
        return {_ITEM.sub("", path) for path in self.wrong}

    def filled(self, **values: str) -> Mistake:
        """Return the mistake with these values in place of ``$NAME``."""
        text = Template(json.dumps([self.wrong, self.beside])).safe_substitute(values)
        wrong, beside = json.loads(text)
        return replace(self, wrong=wrong, beside=beside)

    def applied_to(self, spec: Mapping[str, Any]) -> dict[str, Any]:
        return edited(edited(spec, self.beside), self.wrong)


def edited(spec: Mapping[str, Any], edit: Edit) -> dict[str, Any]:
    """Return a copy with the edit. Missing sections and items are added."""
    result = copy.deepcopy(dict(spec))
    for path, value in edit.items():
        parts = [item or name for item, name in _PART.findall(path)]
        result = _with(result, parts, copy.deepcopy(value))
    return result


def _with(node: Any, parts: list[str], value: Any) -> Any:
    if not parts:
        return value
    first, *rest = parts
    if first.isdigit():
        items = dict(enumerate(node or ()))
        items[int(first)] = _with(items.get(int(first)), rest, value)
        return list(items.values())
    entries = node or {}
    return {**entries, first: _with(entries.get(first), rest, value)}
