"""Computes forecasts for the history in the background.

Invariant: a forecast never holds a change back. A pass waits :data:`WAIT` seconds for it, so that a usual forecast is
written together with the first steps. A later one is added by a later pass. One that fails, or is not finished within
:data:`DEADLINE`, is logged and left out.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.errors import ManifestError
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.forecast.forecast import forecast
from pgherd.history import recording
from pgherd.history.ledger import Ledger
from pgherd.lanes import FORECASTS
from pgherd.plan.steps import Impact

logger = logging.getLogger(__name__)

WAIT = 0.2
DEADLINE = 120.0

_Result = asyncio.Future[tuple[str, ...] | None]


@dataclass(frozen=True)
class Forecasts:
    """Runs at most one forecast per cluster. ``wake`` asks for a pass when a late one is ready."""

    wake: Callable[[Key], None] = lambda key: None
    _running: dict[Key, tuple[int, _Result]] = field(default_factory=dict, repr=False)

    async def start(self, entry: int, observed: Observed, config: OperatorConfiguration, now: datetime) -> None:
        """Begin the forecast for the history's entry of that number."""
        key = observed.key
        self.evict(key)
        result = FORECASTS.start(_disturbances, observed, config, now, time.monotonic() + DEADLINE)
        self._running[key] = (entry, result)
        await asyncio.wait((result,), timeout=WAIT)
        if not result.done():
            result.add_done_callback(lambda _: None if result.cancelled() else self.wake(key))

    def is_ready(self, key: Key) -> bool:
        """True if :meth:`added` has something to collect."""
        return key in self._running and self._running[key][1].done()

    def added(self, key: Key, record: Ledger) -> Ledger:
        """Return the history with the finished forecast, if there is one."""
        if not self.is_ready(key):
            return record
        entry, result = self._running.pop(key)
        return record if (steps := result.result()) is None else recording.add_forecast(record, steps, entry)

    def evict(self, key: Key) -> None:
        """Drop the cluster's forecast."""
        if key in self._running:
            self._running.pop(key)[1].cancel()


def _disturbances(
    observed: Observed, config: OperatorConfiguration, now: datetime, deadline: float
) -> tuple[str, ...] | None:
    """Return the steps of the whole change that have client impact, or None if they are unknown."""

    def checkpoint() -> None:
        if time.monotonic() > deadline:
            raise TimeoutError

    try:
        ahead = forecast(observed, config, now, checkpoint=checkpoint)
    except ManifestError:
        return ()
    except TimeoutError:
        logger.info("%s: the history has no forecast of this change; it took over %g s", observed.key, DEADLINE)
        return None
    except Exception:
        logger.exception("%s: the history has no forecast of this change; this is a bug in pgherd", observed.key)
        return None
    return tuple(item.step.describe() for item in ahead.steps if item.step.impact not in (Impact.NONE, Impact.RELOAD))
