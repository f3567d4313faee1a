"""Changes to ``spec.import`` or ``spec.export``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

Section = dict[str, Any]


@dataclass(frozen=True)
class Edit:
    """A change of the section.

    ``values`` replace fields, and None removes one. ``added`` and ``removed`` are entries of lists.
    """

    values: Mapping[str, Any] = field(default_factory=dict)
    added: Mapping[str, Sequence[str]] = field(default_factory=dict)
    removed: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def applied_to(self, section: Mapping[str, Any]) -> Section:
        """Return the changed section. Applying an edit twice changes nothing more."""
        new = {**section, **self.values}
        for key, entries in self.added.items():
            new[key] = list(dict.fromkeys([*(new.get(key) or ()), *entries]))
        for key, entries in self.removed.items():
            kept = [one for one in new.get(key) or () if {one, one.partition("=")[0]}.isdisjoint(entries)]
            new[key] = kept or None
        return {key: value for key, value in new.items() if value is not None}
