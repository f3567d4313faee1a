"""Repetition of requests that failed for a reason that may pass.

A store can be unavailable for minutes: S3 answers ``SlowDown`` until it has distributed a prefix over more servers, and
a store on the same machines restarts with them. Work of hours must outlast that.
"""

from __future__ import annotations

import logging
import random
import time
from datetime import datetime, timedelta

from pgarchive.store.errors import Passing

logger = logging.getLogger(__name__)

FIRST_PAUSE, LONGEST_PAUSE = 0.1, 15.0
"""Seconds between two tries; each pause is about twice the previous one."""
WORTH_A_LINE = 3.0
"""A pause of so many seconds is logged, once for each request."""


class Patience:
    """For one request, which is given up ``seconds`` after it first failed. Progress counts as success.

    The time of a request that got no answer is a part of the outage.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.renew()

    def renew(self) -> None:
        """There was progress."""
        self._progress, self._deadline = time.monotonic(), float("inf")
        self._pause, self._logged = FIRST_PAUSE, False

    def wait(self, error: Passing) -> None:
        """Returns when the next try is due. Raises ``error`` when it was the last one."""
        now = time.monotonic()
        self._deadline = min(self._deadline, (self._progress if error.timed_out else now) + self._seconds)
        left = self._deadline - now
        if left <= 0:
            raise error
        # Many writers fail at the same time, and must not come back at the same time.
        pause = min(self._pause * random.uniform(0.5, 1.5), left)
        if pause > WORTH_A_LINE and not self._logged:
            self._logged = True
            until = datetime.now().astimezone() + timedelta(seconds=left)
            logger.warning("%s; trying again until %s", error, f"{until:%H:%M:%S %Z}")
        time.sleep(pause)
        self._pause = min(2 * self._pause, LONGEST_PAUSE)
