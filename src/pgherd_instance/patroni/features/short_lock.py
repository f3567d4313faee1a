"""Permits a ``ttl`` of 10 to 19 seconds, which Patroni would raise to 20.

The lock's duration decides how long a failover waits if the primary's death cannot be proven. Safety does not depend on
it: the watchdog stops a primary before its lock expires, and the other members read the duration from the lock.

``loop_wait`` and ``retry_timeout`` shrink with it. One loop, one failed request and the check of failsafe mode must
end before the watchdog does.
"""

from __future__ import annotations

from typing import Any

from pgherd_instance.system.patching import Original, wrap

PATRONIS_LEAST, LEAST = 20, 10


def install() -> None:
    wrap("patroni.config.Config._validate_and_adjust_timeouts", with_short_lock)


def with_short_lock(adjust: Original, patroni: Any, config: dict[str, Any]) -> None:
    """Fit the timings in ``config`` to each other. ``adjust`` is Patroni's own method for that."""
    ttl = max(int(config.get("ttl", PATRONIS_LEAST)), LEAST)
    if ttl >= PATRONIS_LEAST:
        adjust(patroni, config)
        return
    retry_timeout = min(int(config.get("retry_timeout", 10)), (ttl - 4) // 2)
    config.update(ttl=PATRONIS_LEAST, loop_wait=1, retry_timeout=retry_timeout)
    adjust(patroni, config)
    config["ttl"] = ttl
