"""The history of a cluster's data: which generation accepted writes at which time.

Pure, and light enough for the supervisor. Each data directory holds the history that it knows, and the archive collects
the switches of all members.

Invariant: a switch is recorded after the data that it leaves has stopped, and before the data that it enters accepts
writes.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from typing import Any

TICK = timedelta(microseconds=1)


@dataclass(frozen=True)
class Generation:
    """The data with one system identifier. ``major`` is its PostgreSQL version, or 0 if that was not recorded."""

    identifier: str
    major: int


class SwitchKind(StrEnum):
    """The reason for a switch."""

    CREATE = "create"
    """A cluster begins: by ``initdb``, as a clone or as a standby cluster."""
    IN_PLACE = "in_place"
    LOGICAL = "logical"
    RESTORE = "restore"
    ROLLBACK = "rollback"
    UNKNOWN = "unknown"
    """The switch was not recorded, or a later release recorded a kind that this one lacks."""


@dataclass(frozen=True)
class Switch:
    """From ``time`` on, ``target`` accepts the writes instead of ``source``, which is None if there was none.

    ``leaves_unique_rows`` is false if ``target`` has all rows of ``source``.
    """

    source: Generation | None
    target: Generation
    time: datetime
    kind: SwitchKind
    leaves_unique_rows: bool = True

    @property
    def document(self) -> dict[str, Any]:
        """The JSON form."""
        return {
            "from": self.source and {"identifier": self.source.identifier, "major": self.source.major},
            "to": {"identifier": self.target.identifier, "major": self.target.major},
            "time": self.time.astimezone(UTC).isoformat(),
            "kind": self.kind.value,
            "leavesUniqueRows": self.leaves_unique_rows,
        }

    @classmethod
    def parse(cls, document: Mapping[str, Any]) -> Switch:
        """Read the JSON form, ignoring unknown fields. Raises ValueError."""
        try:
            source, time = document["from"], datetime.fromisoformat(document["time"])
            if time.tzinfo is None:
                raise ValueError(f"the time of a switch has no zone: {time}")
            kind = next((kind for kind in SwitchKind if kind == document["kind"]), SwitchKind.UNKNOWN)
            unique = document.get("leavesUniqueRows") is not False
            return cls(_generation(source) if source else None, _generation(document["to"]), time, kind, unique)
        except (KeyError, TypeError) as error:
            raise ValueError(f"not a switch: {error!r}") from None


def _generation(document: Mapping[str, Any]) -> Generation:
    return Generation(str(document["identifier"]), int(document["major"]))


@dataclass(frozen=True)
class History:
    """``switches`` are sorted by time. The history of data that predates these records is empty."""

    switches: tuple[Switch, ...] = ()

    @classmethod
    def of(cls, switches: Iterable[Switch]) -> History:
        """Merge the records of several members or directories. A record that several of them have counts once."""
        return cls(tuple(sorted(set(switches), key=lambda one: (one.time, one.target.identifier, one.kind))))

    @classmethod
    def begin(cls, generation: Generation, now: datetime) -> History:
        """Return the history of a new cluster. A clone or a standby cluster replaces its source's with this one."""
        return cls((Switch(None, generation, now, SwitchKind.CREATE),))

    def after(
        self,
        kind: SwitchKind,
        source: Generation,
        target: Generation,
        now: datetime,
        *,
        leaves_unique_rows: bool = True,
    ) -> History:
        """Return the history with one more switch. It is the last one even if this member's clock is behind.

        Repeating the last switch changes nothing, so a step that was interrupted can run again.
        """
        last = self.switches[-1] if self.switches else None
        if last is not None and (last.source, last.target) == (source, target):
            return self
        time = now if last is None else max(now, last.time + TICK)
        return History((*self.switches, Switch(source, target, time, kind, leaves_unique_rows)))

    @property
    def document(self) -> dict[str, Any]:
        """The JSON form."""
        return {"switches": [switch.document for switch in self.switches]}

    @classmethod
    def parse(cls, document: Mapping[str, Any]) -> History:
        """Read the JSON form, ignoring unknown fields. Raises ValueError."""
        try:
            return cls.of(map(Switch.parse, document["switches"]))
        except (KeyError, TypeError) as error:
            raise ValueError(f"not a history: {error!r}") from None

    @classmethod
    def from_json(cls, text: str | bytes) -> History:
        """Raises ValueError."""
        return cls.parse(json.loads(text))
