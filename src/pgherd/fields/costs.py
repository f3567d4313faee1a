"""Impact of changing a field or option (spec lifecycle 3.6, 3.7; spec objects 14.1 to 14.6).

The table is ``costs.json``, which ``hack/generators/change_costs.py`` computes with the planner's own comparison; a
test fails when it is out of date. Unlisted paths affect no pod.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from enum import Enum
from functools import cache
from importlib import resources


class Cost(Enum):
    """Ordered by how much a client notices."""

    NOTHING = "nothing: no pod is touched"
    RELOAD = "reload: the servers read it again, connections stay"
    POOLER = "rolling update of the pooler pods; connections through the pooler are cut one pod at a time"
    PARAMETER = "depends on the parameter: a reload, a restart of each server, or a rolling update"
    RELOAD_OR_RESTART = "reload, or a restart of the servers where PostgreSQL needs one for the parameter"
    BY_IMAGE = "reload with pgherd's current image, otherwise a rolling update"
    RESIZE = "resize in place where Kubernetes allows it, otherwise a rolling update"
    ROLLING_UPDATE = "rolling update: replicas one by one, a switchover, then the previous primary"
    REFUSED = "refused while a cluster has several pods: they would lose contact with each other"
    UPGRADE = "rolling update and major version upgrade, which stops writes while it runs"


WITH_COSTS = ("postgresql", "OperatorConfiguration")
"""Kinds whose changes may reach pods by themselves."""


@cache
def costs() -> Mapping[str, Cost]:
    """Path of a field (``spec.…``) or option → what a change costs; those that touch no pod are left out."""
    text = (resources.files("pgherd.fields") / "costs.json").read_text(encoding="utf-8")
    return {path: Cost[name] for path, name in json.loads(text).items()}


def cost_of(path: str) -> Cost:
    """The cost of changing a path without list marks (``spec.sidecars.image``).

    An item of a list or map costs as much as its container. An object costs as much as its most disruptive field.
    """
    parts = path.split(".")
    for length in range(len(parts), 0, -1):
        if known := costs().get(".".join(parts[:length])):
            return known
    below = [cost for known, cost in costs().items() if known.startswith(f"{path}.")]
    return max(below, key=list(Cost).index, default=Cost.NOTHING)
