"""The Patroni tag in which a member reports how its server differs from its configuration.

The tag has no time, because each change is a write to the pod. Instead, the member withdraws an old report.
"""

from __future__ import annotations

from typing import NamedTuple

TAG = "inspection"
READ_ONLY = "default_transaction_read_only"
MAXIMUM_AGE = 60
"""Seconds after which a member replaces its report with :data:`NO_REPORT`."""


class StartObstacle(NamedTuple):
    """Damage with which the server keeps running, but would not start. A new pod repairs some of it."""

    problem: str
    fix: str
    outlives_pod: bool

    def __str__(self) -> str:
        return f"PostgreSQL would not start again: {self.problem}. To fix: {self.fix}"


class Inspection(NamedTuple):
    """``differences`` and ``unread`` are sentences. They quote no string parameter, which could hold a secret.

    ``catalogs`` is a digest that changes with a primary's roles, databases, schemas, extensions and logical slots.
    ``obstacles`` are also among the ``differences``. ``read_only`` is the server's value of :data:`READ_ONLY`,
    whoever has set it.
    """

    differences: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()
    catalogs: str = ""
    obstacles: tuple[StartObstacle, ...] = ()
    read_only: bool = False


NO_REPORT = Inspection(unread=("the server was not inspected in the last minute. If this persists, see the pod's log",))
