"""Records that the primary lacks a logical slot which has existed before.

A declared slot was dropped, was invalidated, or had not reached this member before its promotion. Patroni creates it
again in the same cycle, at the current position. Its consumer then misses the unread changes without an error. A
client's slot is lost if a new primary lacks it, and many consumers then create it again in the same way.

The records are in the dynamic configuration, so they outlast pods and failovers. The user removes that of a loss.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from patroni.postgresql.misc import PostgresqlRole

from pgherd_instance.patroni.slots.client_slots import SLOTS
from pgherd_instance.patroni.slots.slot_handover import HANDOVER
from pgherd_instance.system.patching import Original, wrap
from pgjobs.slots import CLIENT_SLOTS, LOST, LOST_SLOTS, PRESENT
from pgjobs.values import format_time

logger = logging.getLogger(__name__)


class Losses:
    def __init__(self) -> None:
        self.missing: set[str] = set()
        """The slots that the primary lacked since the last record."""
        # The leader withdraws a slot's position as soon as it is missing, which can be cycles before it creates one.
        self._existed: set[str] = set()
        self._missing_of_clients: set[str] | None = None
        """What this member lacked when it began to lead; None until then. A slot that goes later was dropped."""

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
        recorded, known = config.data.get(LOST_SLOTS) or {}, config.data.get(CLIENT_SLOTS) or {}
        if ha.state_handler.role != PostgresqlRole.PRIMARY:
            self._missing_of_clients = None
        elif self._missing_of_clients is None and SLOTS.of_primary is not None:
            absent = (name for name, state in known.items() if state == PRESENT and name not in SLOTS.of_primary)
            self._missing_of_clients = {name for name in absent if not HANDOVER.saw_dropped(name)}
        missing = self._missing_of_clients or set()
        clients = known
        if SLOTS.of_primary is not None:
            clients = dict.fromkeys(sorted(SLOTS.of_primary.keys() - declared), PRESENT)
            clients |= {name: LOST for name in known if name in missing or (name in recorded and known[name] == LOST)}
        losses = dict.fromkeys(self.missing | missing, format_time(datetime.now(UTC)))
        losses |= {name: at for name, at in recorded.items() if name in declared or clients.get(name) == LOST}
        if (losses, clients) != (recorded, known):
            others = {key: value for key, value in config.data.items() if key != CLIENT_SLOTS}
            content = {**others, LOST_SLOTS: losses, **({CLIENT_SLOTS: clients} if clients else {})}
            text = json.dumps(content, separators=(",", ":"))
            if not (self.missing or ha.is_leader()) or not ha.dcs.set_config_value(text, config.version):
                return
        self.missing.clear()
        missing.clear()


LOSSES = Losses()


def install() -> None:
    wrap("patroni.postgresql.slots.SlotsHandler._ensure_logical_slots_primary", _note_missing)


def _note_missing(create: Original, handler: Any, slots: Mapping[str, Any]) -> None:
    logical = (name for name, slot in slots.items() if slot["type"] == "logical")
    LOSSES.missing.update(name for name in logical if not Path(handler.pg_replslot_dir, name).exists())
    create(handler, slots)
