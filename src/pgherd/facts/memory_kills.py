"""Database containers that were killed as a whole for their memory. No process in the pod survives to report that."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta

from pgherd.facts.objects.pods import Pod
from pgjobs.values import parse_time

REPORTED_FOR = timedelta(minutes=3)
"""Long enough for the alert PostgresSlow."""


def memory_kills(pods: Iterable[Pod]) -> dict[str, datetime]:
    """Return pod → time, for each pod whose last PostgreSQL container ended as ``OOMKilled``."""
    kills = {}
    for pod in pods:
        status = pod.container("postgres")
        ended = status and (status.state.terminated or status.last_state.terminated)
        if ended and ended.reason == "OOMKilled" and (time := parse_time(ended.finished_at)):
            kills[pod.metadata.name] = time
    return kills


def recent_memory_kills(pods: Iterable[Pod], now: datetime) -> dict[str, datetime]:
    """Return the kills that the status still reports."""
    return {name: at for name, at in sorted(memory_kills(pods).items()) if now < at + REPORTED_FOR}
