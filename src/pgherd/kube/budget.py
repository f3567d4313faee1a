"""Client-side rate limit for API requests.

Invariant: in any ``t`` seconds at most ``burst + rate * t`` requests start, in FIFO order. A 429 with ``Retry-After``
pauses all requests, because the server limits the operator as a whole. Lease renewals bypass the limit
(:mod:`pgherd.kube.election`).
"""

from __future__ import annotations

import asyncio

LONGEST_PAUSE = 60.0
"""Upper limit on ``Retry-After``, in seconds. A proxy may ask for a day, or send a date from a skewed clock."""


class Budget:
    """Token bucket on the event loop's clock: ``rate`` requests per second on average, ``burst`` at once."""

    def __init__(self, rate: float = 50.0, burst: int = 100) -> None:
        if rate <= 0 or burst < 1:
            raise ValueError("rate must be positive and burst at least 1")
        self.interval = 1 / rate
        self.slack = (burst - 1) * self.interval
        # When the next request would start if requests came evenly (virtual scheduling, GCRA).
        self._due = float("-inf")

    async def take(self) -> None:
        """Wait until one request may be sent."""
        now = asyncio.get_running_loop().time()
        due = max(self._due, now)
        self._due = due + self.interval
        if due - self.slack > now:
            await asyncio.sleep(due - self.slack - now)

    def pause(self, seconds: float) -> None:
        """Delay new requests by ``seconds``, at most 60."""
        now = asyncio.get_running_loop().time()
        self._due = max(self._due, now + min(seconds, LONGEST_PAUSE) + self.slack)
