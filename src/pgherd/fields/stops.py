"""The two ways in which a manifest stops its cluster, in the words of messages."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class Stop(NamedTuple):
    """``state`` follows the cluster's name in a sentence."""

    state: str
    start_command: str


def stop_of(name: str, spec: Mapping[str, object]) -> Stop | None:
    """Return the stop that this ``spec`` asks for. The operator's ``min_instances`` may overrule zero members."""
    if spec.get("hibernated") is True:
        return Stop("is hibernated", f"pgherd wake {name}")
    return Stop("is scaled to zero", f"pgherd scale {name} 1") if spec.get("numberOfInstances") == 0 else None
