"""The effect of a switch between clusters on the physical slot of the standby."""

from __future__ import annotations

from typing import NamedTuple


class MovedSlot(NamedTuple):
    """Where Patroni's slots differ from the manifest (:mod:`pgherd.plan.pair.moved_slot`)."""

    dropped: str = ""
    """A slot of the manifest whose standby is now this cluster's source."""
    used: str = ""
    """The slot of the source that this cluster uses, unless ``spec.standby`` names another."""
    kept: frozenset[str] = frozenset()
    """The slots that exist for the previous source."""
    kept_for: str = ""
    """The name of that cluster."""
