"""Writes to Kubernetes in the background, so that Patroni never waits for the API server."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable

from patroni.exceptions import DCSError

from pgherd_instance.dcs.kubernetes_api import ApiError

logger = logging.getLogger(__name__)

COMPARE, RETRY, LAST_COPY = 10.0, 1.0, 3.0
"""Seconds between two comparisons, after a failure, and for the last copies at shutdown."""


class Copier:
    """A thread that calls ``copy`` when it is woken. The argument is True if a comparison is due."""

    def __init__(self, what: str, copy: Callable[[bool], None]) -> None:
        self._what, self._copy = what, copy
        self._changed = threading.Condition()
        self._asked = self._done = 0
        self._compared = 0.0
        self._failing = False
        threading.Thread(target=self._run, name="copies", daemon=True).start()

    def wake(self) -> None:
        with self._changed:
            self._asked += 1
            self._changed.notify_all()

    def finish(self, deadline: float) -> None:
        """Wait until everything so far was tried, at most until the monotonic ``deadline``."""
        with self._changed:
            self._changed.wait_for(lambda: self._done == self._asked, deadline - time.monotonic())

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._done != self._asked, RETRY if self._failing else None)
                asked = self._asked
            self._try()
            with self._changed:
                self._done = asked
                self._changed.notify_all()

    def _try(self) -> None:
        """A failed write may have arrived, so the next attempt compares."""
        now = time.monotonic()
        compare = self._failing or now >= self._compared + COMPARE
        try:
            self._copy(compare)
        except Exception as error:  # the thread must survive
            if not self._failing:
                is_unexpected = not isinstance(error, ApiError | DCSError)
                logger.warning("cannot copy %s to Kubernetes: %s", self._what, error, exc_info=is_unexpected)
            self._failing = True
        else:
            if self._failing:
                logger.info("copied %s to Kubernetes again", self._what)
            self._failing, self._compared = False, now if compare else self._compared
