"""Orders clusters for a change that reaches several, by the label :data:`~pgjobs.keys.ROLLOUT_GROUP`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from pgjobs.keys import ROLLOUT_GROUP


class RolloutPlace(NamedTuple):
    """Sorts numbers first and by value, then other names, and last the clusters without a group."""

    has_no_group: bool
    is_text: bool
    number: int
    text: str


def rollout_place(labels: Mapping[str, str] | None) -> RolloutPlace:
    group = (labels or {}).get(ROLLOUT_GROUP, "")
    if group.isdecimal():
        return RolloutPlace(False, False, int(group), "")
    return RolloutPlace(not group, True, 0, group)
