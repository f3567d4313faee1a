"""Permits a ``ttl`` of 10 to 19 seconds, which Patroni would raise to 20.

The lock's duration decides how long a failover waits if the primary's death cannot be proven. Safety does not depend on
it: the watchdog stops a primary before its lock expires, and the other members read the duration from the lock.

``loop_wait`` and ``retry_timeout`` shrink with it. One loop, one failed request and the check of failsafe mode must
end before the watchdog does.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from patroni.config import Config

PATRONIS_LEAST, LEAST = 20, 10


def install() -> None:
    """Patch Patroni before it reads its configuration."""
    adjust = Config._validate_and_adjust_timeouts
    Config._validate_and_adjust_timeouts = lambda self, config: with_short_lock(adjust, self, config)


def with_short_lock(adjust: Callable[[Any, dict[str, Any]], None], patroni: Any, config: dict[str, Any]) -> None:
    """Fit the timings in ``config`` to each other. ``adjust`` is Patroni's own method for that."""
    ttl = max(int(config.get("ttl", PATRONIS_LEAST)), LEAST)
    if ttl >= PATRONIS_LEAST:
        adjust(patroni, config)
        return
    retry_timeout = min(int(config.get("retry_timeout", 10)), (ttl - 4) // 2)
    config.update(ttl=PATRONIS_LEAST, loop_wait=1, retry_timeout=retry_timeout)
    adjust(patroni, config)
    config["ttl"] = ttl
