"""The Patroni tag in which a member reports how its server differs from its configuration.

The tag has no time, because each change is a write to the pod. Instead, the member withdraws an old report.
"""

from __future__ import annotations

from typing import NamedTuple

TAG = "inspection"
LOST_SLOTS = "lost_slots"
"""Key of Patroni's dynamic configuration: name of a logical slot → the time at which the primary first lacked it."""
MAXIMUM_AGE = 60
"""Seconds after which a member replaces its report with :data:`NO_REPORT`."""


class Inspection(NamedTuple):
    """``differences`` and ``unread`` are sentences. They quote no string parameter, which could hold a secret.

    ``catalogs`` is a digest that changes with a primary's roles, databases, schemas, extensions and logical slots.
    """

    differences: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()
    catalogs: str = ""


NO_REPORT = Inspection(unread=("the server was not inspected in the last minute. If this persists, see the pod's log",))
