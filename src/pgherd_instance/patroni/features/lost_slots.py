"""Records that the primary lacks a declared logical slot which has existed before.

The slot was dropped, was invalidated, or had not reached this member before its promotion. Patroni creates it again in
the same cycle, at the current position. Its consumer then misses the unread changes without an error.

The record is in the dynamic configuration, so it outlasts pods and failovers. The user removes it.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pgherd_instance.system.patching import Original, wrap
from pgjobs.inspection import LOST_SLOTS

logger = logging.getLogger(__name__)


class Losses:
    def __init__(self) -> None:
        self.missing: set[str] = set()
        """The slots that the primary lacked since the last record."""
        # The leader withdraws a slot's position as soon as it is missing, which can be cycles before it creates one.
        self._existed: set[str] = set()

    def record(self, ha: Any) -> None:
        """Runs after each cycle of Patroni, and raises nothing."""
        try:
            if ha.cluster and ha.cluster.config:
                self._record(ha, ha.cluster.config)
        except Exception as error:
            logger.warning("cannot record lost replication slots: %s", error)

    def _record(self, ha: Any, config: Any) -> None:
        declared = set(config.data.get("slots") or ())
        self._existed |= {name for name, position in ha.cluster.slots.items() if position}
        self._existed &= declared
        self.missing &= self._existed
        recorded = config.data.get(LOST_SLOTS) or {}
        losses = dict.fromkeys(self.missing, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
        losses |= {name: at for name, at in recorded.items() if name in declared}
        if losses == recorded:
            self.missing.clear()
        elif self.missing or ha.is_leader():
            text = json.dumps({**config.data, LOST_SLOTS: losses}, separators=(",", ":"))
            if ha.dcs.set_config_value(text, config.version):
                self.missing.clear()


LOSSES = Losses()


def install() -> None:
    wrap("patroni.postgresql.slots.SlotsHandler._ensure_logical_slots_primary", _note_missing)


def _note_missing(create: Original, handler: Any, slots: Mapping[str, Any]) -> None:
    logical = (name for name, slot in slots.items() if slot["type"] == "logical")
    LOSSES.missing.update(name for name in logical if not Path(handler.pg_replslot_dir, name).exists())
    create(handler, slots)
