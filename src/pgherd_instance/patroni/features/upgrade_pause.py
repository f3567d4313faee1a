"""Publishes the expected write pause of an upgrade in place, for forecasts.

A thread counts the files, because a million of them take too long for Patroni's cycle. Each change of the tag is a
write to the DCS, so it appears only for a long pause, and ignores small changes.
"""

from __future__ import annotations

import logging
import threading
import time
from pathlib import Path
from typing import Any

from pgherd_instance.postgres import upgrade_cost
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

TAG = "upgradePause"
SHORT = 15.0
"""Seconds that a forecast assumes without the tag."""
NOTABLE = 1.2
"""Factor by which the estimate must change."""
INTERVAL, RESTS = 30.0, 500
"""Seconds between two counts, and at least that many times the duration of one."""


class Estimate:
    def __init__(self) -> None:
        self._seconds = 0
        self._thread: threading.Thread | None = None

    def watch(self, ha: Any) -> None:
        """Start the thread in Patroni's first cycle."""
        if self._thread is None:
            layout = VolumeLayout(Path(ha.state_handler.data_dir))
            self._thread = threading.Thread(target=self._run, args=(layout,), name="upgrade-pause", daemon=True)
            self._thread.start()

    def _run(self, layout: VolumeLayout) -> None:
        while True:
            began = time.thread_time()
            try:
                self.count(layout)
            except OSError as error:
                logger.warning("cannot count the relations: %s", error)
            time.sleep(max(INTERVAL, RESTS * (time.thread_time() - began)))

    def count(self, layout: VolumeLayout) -> None:
        seconds = upgrade_cost.write_pause(layout, upgrade_cost.Counts.of(layout.data))
        if not self._seconds / NOTABLE < seconds < self._seconds * NOTABLE:
            self._seconds = round(seconds) if seconds > SHORT else 0

    def tags(self, _ha: Any) -> dict[str, Any]:
        return {TAG: self._seconds}


ESTIMATE = Estimate()
