"""The two ways in which a manifest stops its cluster, in the words of messages."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class Stop(NamedTuple):
    """``state`` follows the cluster's name in a sentence."""

    state: str
    start_command: str
    start: Mapping[str, object] = {}
    """The merge patch of ``spec`` that has the effect of the command."""


def stop_of(name: str, spec: Mapping[str, object]) -> Stop | None:
    """Return the stop that this ``spec`` asks for. The operator's ``min_instances`` may overrule zero members."""
    is_hibernated, is_zero = spec.get("hibernated") is True, spec.get("numberOfInstances") == 0
    if is_hibernated and is_zero:
        command = f"pgherd set {name} hibernated=false numberOfInstances=1"
        return Stop("is hibernated and scaled to zero", command, {"hibernated": False, "numberOfInstances": 1})
    if is_hibernated:
        return Stop("is hibernated", f"pgherd wake {name}", {"hibernated": None})
    return Stop("is scaled to zero", f"pgherd scale {name} 1", {"numberOfInstances": 1}) if is_zero else None
