"""Backoff for transient failures.

A store can be unavailable for minutes. S3 returns ``SlowDown`` while it repartitions a prefix, and a self-hosted store
restarts with its nodes. A transfer that takes hours must survive that.
"""

from __future__ import annotations

import logging
import random
import time
from datetime import datetime, timedelta

from pgarchive.store.errors import Transient

logger = logging.getLogger(__name__)

FIRST_PAUSE, LONGEST_PAUSE = 0.1, 15.0
"""Seconds between two tries; each pause is about twice the previous one."""
LOGGED_PAUSE = 3.0
"""The first pause of a request that exceeds this many seconds is logged."""


class Backoff:
    """Retry state of one request, which fails after ``seconds`` without progress, including time lost to a timeout."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.renew()

    def renew(self) -> None:
        """Reset the deadline and the pause after progress."""
        self._progress, self._deadline = time.monotonic(), float("inf")
        self._pause, self._logged = FIRST_PAUSE, False

    def wait(self, error: Transient) -> None:
        """Sleep until the next attempt, or raise ``error`` if the deadline has passed."""
        now = time.monotonic()
        self._deadline = min(self._deadline, (self._progress if error.timed_out else now) + self._seconds)
        left = self._deadline - now
        if left <= 0:
            raise error
        # Jitter keeps writers that failed together from retrying together.
        pause = min(self._pause * random.uniform(0.5, 1.5), left)
        if pause > LOGGED_PAUSE and not self._logged:
            self._logged = True
            until = datetime.now().astimezone() + timedelta(seconds=left)
            logger.warning("%s; trying again until %s", error, f"{until:%H:%M:%S %Z}")
        time.sleep(pause)
        self._pause = min(2 * self._pause, LONGEST_PAUSE)
