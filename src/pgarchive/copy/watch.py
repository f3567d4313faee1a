"""Notices that the copy has lost a part of its newest chain or of its WAL, and requests a comparison."""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path

from pgarchive import inventory
from pgarchive.archiver.chain_watch import Watch
from pgarchive.copy import stores
from pgarchive.copy.state import VARIABLE, State
from pgarchive.inventory import Inventory
from pgarchive.names import Segment
from pgarchive.wal import WalArchive, open_archive

logger = logging.getLogger(__name__)


class CopyWatch(Watch):
    """``variables`` are the first archive's. Only the leader has compared the stores, so others send nothing."""

    def __init__(self, data: Path, variables: Mapping[str, str]) -> None:
        super().__init__(data)
        self._variables, self._state = variables, State(Path(variables[VARIABLE]))
        self._previous: tuple[float, Segment | None] = (0, None)
        """The time of an earlier step, and the end of the first archive then."""

    @cached_property
    def _archive(self) -> WalArchive:
        return open_archive(stores.variables_of(self._variables))

    def _inventory(self) -> Inventory | None:
        return inventory.read_file(self._state.inventory, self._archive.store)

    def _end(self, segment_size: int) -> Segment | None:
        """The newest files may be on their way, and a copy that is behind lacks files without having lost them."""
        then, end = self._previous
        if (self._state.until or 0) <= then:
            return None
        self._previous = (time.time(), super()._end(segment_size))
        return end

    def _request_check(self, change: str) -> None:
        logger.info("the copy needs a comparison: %s", change)
        self._state.request_comparison()
