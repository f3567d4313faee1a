"""Record of acknowledged rows, and the rules for which of them a database must contain.

A row may be missing only after a command has announced that it replaces the data (:meth:`Ledger.replace`), after a
disaster (:meth:`Ledger.survive`), or if a fault has destroyed its last copy (:meth:`Ledger.outlive`). Rows without an
acknowledgement are ignored, because either outcome is correct. Times are Unix times, comparable with the archive's.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import dataclass, field

MOST_LOST = 10.0
"""Seconds of acknowledged commits that a disaster may cost."""


@dataclass(frozen=True)
class Write:
    """``data`` is the system identifier of the server that acknowledged it."""

    sent: float
    acknowledged: float
    transaction: int = 0
    data: int = 0


@dataclass(frozen=True)
class Disaster:
    """At ``time``, all servers were dead. ``archived`` are the recent rows that the archive had then."""

    time: float
    archived: Set[int]
    most_lost: float = MOST_LOST


@dataclass(frozen=True)
class Snapshot:
    """Content of a copy of the data: all of ``present``, any of ``uncertain``, and no other acknowledged row."""

    time: float
    present: frozenset[int]
    uncertain: frozenset[int]


@dataclass(frozen=True)
class Interruption:
    """An operation that began on the system identifier ``data``, and met a fault.

    If it takes effect, it puts ``target`` in place. Without one, it keeps all rows. The fault left no copy of the rows
    in ``destroyed``. If the user ``gave_up``, a cure has announced the loss of the writes to the new data.
    """

    begin: float
    data: int
    target: Snapshot | None = None
    destroyed: Set[int] = frozenset()
    gave_up: bool = False


@dataclass
class Ledger:
    """Rows are numbered in the order of their writes. The application's thread adds to ``writes`` at any time."""

    writes: dict[int, Write] = field(default_factory=dict)
    discarded: set[int] = field(default_factory=set)

    def expected(self) -> frozenset[int]:
        """Rows that the current data must contain. Call this before reading the table."""
        return frozenset(self.writes.copy()) - self.discarded

    def data(self) -> int:
        """Return the system identifier of the data that acknowledged the last write."""
        return self.writes[max(self.writes.copy())].data

    def snapshot(self, begin: float, end: float) -> Snapshot:
        """Describe a copy of the current data that was taken at some time between ``begin`` and ``end``."""
        writes = {row: write for row, write in self.writes.copy().items() if row not in self.discarded}
        present = frozenset(row for row, write in writes.items() if write.acknowledged < begin)
        return Snapshot(begin, present, frozenset(row for row, write in writes.items() if write.sent <= end) - present)

    def check_current(self, expected: Set[int], found: Set[int]) -> None:
        assert not expected - found, f"acknowledged rows are lost: {ranges(expected - found)}"
        assert not found & self.discarded, f"discarded rows are back: {ranges(found & self.discarded)}"

    def check_copy(self, snapshot: Snapshot, found: Set[int], recent: Set[int] = frozenset()) -> None:
        """Check a copy of the data. It may also contain the ``recent`` rows."""
        assert not snapshot.present - found, f"the copy lacks rows: {ranges(snapshot.present - found)}"
        surplus = (found & self.writes.copy().keys()) - snapshot.present - snapshot.uncertain - recent
        assert not surplus, f"the copy has rows from another time: {ranges(surplus)}"

    def replace(self, snapshot: Snapshot, during: Snapshot, expected: Set[int], found: Set[int]) -> None:
        """Accept that a command replaced the data with ``snapshot``. ``during`` describes the time of the command.

        Writes go to the old data until one instant and to the new data afterwards. So once a row of that time has
        survived, all later ones must too.
        """
        recent = expected - during.present
        self.check_copy(snapshot, found, self.writes.copy().keys() - during.present - self.discarded)
        certain = (recent - during.uncertain) | ((recent & found) - snapshot.uncertain - snapshot.present)
        lost = {row for row in recent - found if certain and row >= min(certain)}
        assert not lost, f"rows written to the new data are lost: {ranges(lost)}"
        self.discarded = (self.discarded | expected) - found

    def outlive(self, event: Interruption, expected: Set[int], found: Set[int]) -> None:
        """Accept that an interrupted operation has either taken effect or not. The last write tells which."""
        data = self.writes[max(expected)].data
        recent = {row: self.writes[row].data for row in expected if self.writes[row].acknowledged >= event.begin}
        own = {row for row in recent if recent[row] == data}
        abandoned = {row for row in recent if recent[row] not in (data, event.data)}
        if event.target is not None and data != event.data:
            required, allowed = event.target.present | own, event.target.present | event.target.uncertain | own
        else:
            required, allowed = expected - abandoned if event.gave_up else expected, expected
        lost, surplus = required - event.destroyed - found, (found & (expected | self.discarded)) - allowed
        assert not lost, f"rows that survived the fault are lost: {ranges(lost)}"
        assert not surplus, f"the data has rows from another time: {ranges(surplus)}"
        self.discarded = (self.discarded | expected) - found

    def rows_of(self, transactions: Set[int], since: float) -> set[int]:
        """Return the rows of these transactions. Before ``since``, other data may have used the same IDs."""
        writes = self.writes.copy().items()
        return {row for row, write in writes if write.sent >= since and write.transaction in transactions}

    def survive(self, disaster: Disaster, expected: Set[int], found: Set[int]) -> float:
        """Accept the loss of the last rows before a disaster, and return how many seconds they span."""
        assert disaster.archived, "the archive had none of the rows of the last seconds"
        lost = expected - found
        assert not lost & disaster.archived, f"rows in the archive are lost: {ranges(lost & disaster.archived)}"
        earlier = {row for row in expected if self.writes[row].sent < disaster.time}
        newest = max(earlier & found)
        self.check_current(expected - {row for row in earlier if row > newest}, found)
        seconds = self.writes[max(earlier)].acknowledged - self.writes[min(lost)].acknowledged if lost else 0
        assert seconds <= disaster.most_lost, f"the commits of the last {seconds:.1f} s are lost: {ranges(lost)}"
        self.discarded |= lost
        return seconds


def ranges(rows: Set[int]) -> str:
    """Format numbers as ``1-4, 9``."""
    starts, ends = (sorted(row for row in rows if row + step not in rows) for step in (-1, 1))
    return ", ".join(str(start) if start == end else f"{start}-{end}" for start, end in zip(starts, ends, strict=True))
