"""The cluster that the current task works on, used to attribute log lines."""

from __future__ import annotations

from contextvars import ContextVar

from pgherd.facts.key import Key

CLUSTER: ContextVar[Key | None] = ContextVar("cluster", default=None)
