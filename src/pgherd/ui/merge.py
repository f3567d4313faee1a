"""Three-way merge of a user's edits onto the current manifest. Pure.

Only the user's own changes are applied. A field that another writer added during the edit is missing from the user's
text, but must not be removed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.facts.objects.merge_patch import merge_patch, merged

Spec = Mapping[str, Any]


@dataclass(frozen=True)
class Rebased:
    """The merged ``result``, the ``patch`` that produces it, and the fields that both sides changed differently."""

    result: Spec
    patch: dict[str, Any]
    collisions: tuple[str, ...] = ()


def rebase(begun: Spec, edited: Spec, present: Spec) -> Rebased:
    """Apply the difference between ``begun`` and ``edited`` to ``present``."""
    changes = merge_patch(begun, edited)
    result = merged(dict(present), changes)
    collisions = tuple(
        path
        for path, keys in _leaves(changes)
        if _at(present, keys) != _at(begun, keys) and _at(present, keys) != _at(edited, keys)
    )
    return Rebased(result, merge_patch(present, result), collisions)


def _leaves(patch: Spec, above: tuple[str, ...] = ()) -> Iterator[tuple[str, tuple[str, ...]]]:
    for key, value in patch.items():
        keys = (*above, key)
        if isinstance(value, Mapping) and value:
            yield from _leaves(value, keys)
        else:
            yield ".".join(keys), keys


def _at(spec: Any, keys: tuple[str, ...]) -> Any:
    for key in keys:
        spec = spec.get(key) if isinstance(spec, Mapping) else None
    return spec
