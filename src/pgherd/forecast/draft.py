"""Changes the mappings of an immutable observation without copying them for each step.

Invariant: a mapping that existed before the draft is never changed. It is copied at its first change, and later changes
go to that copy. So ``n`` steps on ``n`` roles cost ``n`` and not ``n * n``.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeVar, cast

K = TypeVar("K")
V = TypeVar("V")


class Draft:
    """The copies that the steps of one pass have made."""

    def __init__(self) -> None:
        self._copies: dict[int, dict[Any, Any]] = {}
        self._computed: dict[str, object] = {}

    def with_item(self, mapping: Mapping[K, V], key: K, value: V) -> Mapping[K, V]:
        """Return the mapping with this item. Use only the result afterwards."""
        changed = self._copy(mapping)
        changed[key] = value
        return changed

    def without(self, mapping: Mapping[K, V], key: K) -> Mapping[K, V]:
        """Return the mapping without this key. Use only the result afterwards."""
        changed = self._copy(mapping)
        changed.pop(key, None)
        return changed

    def once(self, name: str, compute: Callable[[], V]) -> V:
        """Return a value that all steps of the pass share."""
        if name not in self._computed:
            self._computed[name] = compute()
        return cast("V", self._computed[name])

    def _copy(self, mapping: Mapping[K, V]) -> dict[K, V]:
        if (copy := self._copies.get(id(mapping))) is None:
            copy = dict(mapping)
            self._copies[id(copy)] = copy
        return copy
