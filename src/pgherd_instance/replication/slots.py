"""Replication slots: what they retain and have confirmed, and their removal."""

from __future__ import annotations

import contextlib
import time
from dataclasses import dataclass
from typing import NamedTuple

from psycopg import errors

from pgarchive.system.waiting import SHORT_PAUSE
from pgherd_instance.replication import Session

RELEASED_WITHIN = 30.0
"""Seconds that a terminated WAL sender may still hold its slot."""
SLOTS = """
SELECT slot_name::text, database::text, active_pid, (restart_lsn - '0/0')::bigint, (confirmed_flush_lsn - '0/0')::bigint
FROM pg_replication_slots WHERE slot_name ~ %s AND (NOT %s OR database = current_database())
"""
CREATE = "SELECT lsn::text FROM pg_create_logical_replication_slot(%s, 'pgoutput')"


class Slot(NamedTuple):
    """``sender`` is a process ID. ``restart`` and ``confirmed`` are WAL positions in bytes.

    A physical slot has neither ``database`` nor ``confirmed``. One that has lost its WAL has no ``restart``.
    """

    name: str
    database: str | None
    sender: int | None
    restart: int | None
    confirmed: int | None


def create_slot(session: Session, name: str) -> str:
    """Create a logical slot, and return its first LSN. This waits for all running write transactions of the server."""
    return str(session.execute(CREATE, (name,)).fetchall()[0][0])


@dataclass(frozen=True)
class Slots:
    """The slots whose names match a regular expression, on the server or only in the session's database."""

    session: Session
    pattern: str
    of_database: bool = False

    def read(self) -> list[Slot]:
        return [Slot(*row) for row in self.session.execute(SLOTS, (self.pattern, self.of_database)).fetchall()]

    def retained(self) -> dict[str, int]:
        """Return the bytes of WAL that each slot retains."""
        return self._behind({slot.name: slot.restart for slot in self.read()})

    def lag(self) -> dict[str, int]:
        """Return the bytes of WAL that the subscriber of each slot has not confirmed."""
        return self._behind({slot.name: slot.confirmed for slot in self.read()})

    def _behind(self, positions: dict[str, int | None]) -> dict[str, int]:
        if not positions:
            return {}
        ((end,),) = self.session.execute("SELECT (pg_current_wal_lsn() - '0/0')::bigint").fetchall()
        return {name: end - (position or end) for name, position in positions.items()}

    def confirming(self, position: int) -> list[Slot]:
        """Return the slots whose subscriber has flushed all changes before this WAL position."""
        return [slot for slot in self.read() if slot.confirmed and slot.confirmed >= position]

    def disconnect(self) -> None:
        """End the WAL senders. Those of a failed subscriber would hold their slots until a timeout."""
        for slot in self.read():
            self.session.execute("SELECT pg_terminate_backend(%s::int)", (slot.sender,))

    def drop(self) -> None:
        """Drop the slots, even those in use. Raises ObjectInUse if a sender does not end, or always comes back."""
        deadline = time.monotonic() + RELEASED_WITHIN
        while present := self.read():
            self.disconnect()
            try:
                with contextlib.suppress(errors.UndefinedObject):
                    self.session.execute("SELECT pg_drop_replication_slot(%s)", (present[0].name,))
            except errors.ObjectInUse:
                if time.monotonic() > deadline:
                    raise
                time.sleep(SHORT_PAUSE)
