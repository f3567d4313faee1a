"""Finds the commits after a position in the WAL of a stopped server, with ``pg_waldump``.

Invariant: a commit is left out only if all records of its transaction were read, and none changes anything that a user
has stored. So vacuum, analyze, and the empty transactions with which pgherd measures and flushes do not count.
Nor do those that have the mark :data:`pgjobs.diverged.OWN_WORK`.
"""

from __future__ import annotations

import os
import re
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from pgarchive.names import Segment
from pgarchive.wal_records import LONG_HEADER, is_written
from pgherd_instance.postgres.finished_transactions import NONE, Finished
from pgjobs.diverged import OWN_WORK_FILE
from pgjobs.values import format_lsn, parse_lsn
from pgjobs.writer import Position

LOOK_BACK = 8
"""Segments before the position in which the beginning of a transaction is searched."""
STATISTICS = frozenset({"2619", "2840", "3429", "3430"})
"""The files of ``pg_statistic`` and ``pg_statistic_ext_data``, and of their TOAST tables."""
_RECORD = re.compile(r"rmgr: (\S+) +len[^,]*, tx: +(\d+), lsn: (\w+/\w+), prev \S+ desc: ([A-Z_]*)(.*)")
_FILE = re.compile(r"blkref #0: rel \d+/\d+/(\d+)")
_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d")
_CHILDREN = re.compile(r"subxacts:([ \d]+)")
_PREPARED_ID = re.compile(r" (\d+): ")
_NEXT_TRANSACTION = re.compile(r"(?:nextXid |; xid \d+:)(\d+)")
_ENDS = ("COMMIT", "COMMIT_PREPARED", "PREPARE")
_ROW_CHANGES = ("INSERT", "MULTI_INSERT", "UPDATE", "HOT_UPDATE", "DELETE", "TRUNCATE")
_WITHOUT_ROWS = frozenset({
    "XLOG", "Transaction", "Storage", "CLOG", "MultiXact", "Standby", "CommitTs", "ReplicationOrigin",
    "Btree", "Hash", "Gin", "Gist", "SPGist", "BRIN",
})  # fmt: skip
"""Resource managers that change nothing, or only together with a table or a catalog."""


class UnreadableWal(Exception):
    """The WAL after the position is incomplete, so it may have any commits."""


class Commit(NamedTuple):
    """The record that ends a transaction. ``time`` has whole seconds."""

    lsn: int
    time: datetime


@dataclass
class Found:
    """The number of commits, and the last of them. ``is_certain`` is false if some may have changed nothing.

    ``has_finished`` is true if one of them is known to wait for no standby.
    """

    count: int = 0
    last: Commit | None = None
    is_certain: bool = True
    has_finished: bool = False


@dataclass(frozen=True)
class LocalWal:
    """The WAL in ``directory`` along ``history``. ``control`` is the output of ``pg_controldata``."""

    waldump: str
    directory: Path
    history: Position
    control: Mapping[str, str] = field(repr=False)

    def commits_after(self, position: int, finished: Finished = NONE) -> Found:
        """Return the commits that begin at or after ``position``. Raises UnreadableWal and OSError."""
        size = int(self.control["Bytes per WAL segment"])
        first = last = position // size
        while self._file(last):
            last += 1
        if max(position, last * size) < self._known_end:
            raise UnreadableWal(f"the WAL after {format_lsn(max(position, last * size))} is missing")
        if last == first:
            return Found()
        found = classify(self._records(position, range(first, last)), position, finished)
        if found.is_certain:
            return found
        while first > max(1, position // size - LOOK_BACK) and self._file(first - 1):
            first -= 1
        return classify(self._records(first * size, range(first, last)), position, finished)

    @property
    def _checkpoint(self) -> int:
        return parse_lsn(self.control["Latest checkpoint location"])

    @property
    def _known_end(self) -> int:
        return max(self._checkpoint, parse_lsn(self.control["Minimum recovery ending location"]))

    def _file(self, number: int) -> Path | None:
        """Return the segment that a recovery would read. A recycled one has the name, but not the content."""
        size, history = int(self.control["Bytes per WAL segment"]), self.history
        timeline = next((one for one, end in history.ancestors if number < end // size), history.timeline)
        file = self.directory / str(Segment(timeline, number, size))
        try:
            with file.open("rb") as stream:
                return file if is_written(stream.read(LONG_HEADER.size), number * size) else None
        except FileNotFoundError:
            return None

    def _records(self, start: int, numbers: range) -> Iterator[re.Match[str]]:
        """Read across timelines. ``pg_waldump`` reads only one, so links give all segments the name of the last."""
        size, timeline, reached = int(self.control["Bytes per WAL segment"]), self.history.timeline, 0
        with tempfile.TemporaryDirectory(prefix="wal-") as links:
            for number in numbers:
                Path(links, str(Segment(timeline, number, size))).symlink_to(self._file(number) or "missing")
            command = [self.waldump, f"--path={links}", f"--timeline={timeline}"]
            command += [f"--start={format_lsn(start)}", f"--end={format_lsn(numbers.stop * size)}"]
            environment = {**os.environ, "LC_ALL": "C", "TZ": "UTC"}
            with subprocess.Popen(
                command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace"
            ) as reader:
                for record in filter(None, map(_RECORD.match, reader.stdout or ())):
                    reached = parse_lsn(record[3])
                    yield record
        # The status is 1 at each end of the WAL, so it cannot tell a damaged record from the end.
        is_short = reached < self._checkpoint >= start or (not reached and self._known_end > start)
        if is_short or reader.returncode not in (0, 1):
            raise UnreadableWal(f"pg_waldump cannot read the WAL after {format_lsn(max(start, reached))}")


def classify(records: Iterable[re.Match[str]], position: int, finished: Finished) -> Found:
    """Count the commits from ``position`` on. Earlier records only tell what their transactions have done."""
    found, changing, own, first_whole = Found(), set[str](), set[str](), None
    for record in records:
        manager, transaction, lsn, kind, details = record.groups()
        if first_whole is None and manager in ("XLOG", "Standby") and (match := _NEXT_TRANSACTION.search(details)):
            first_whole = int(match[1])
        if manager != "Transaction":
            if _is_change(manager, kind, details):
                changing.add(transaction)
            elif (manager, kind) == ("Heap", "LOCK") and _file_in(details) == OWN_WORK_FILE:
                own.add(transaction)
            continue
        if kind not in (*_ENDS, "ABORT"):
            continue
        children = _CHILDREN.search(details)
        family = {transaction, *(children[1].split() if children else ())}
        has_changed = kind != "COMMIT" or not changing.isdisjoint(family)
        changing -= family
        # Transaction IDs wrap around.
        is_whole = first_whole is not None and (int(transaction) - first_whole) % 2**32 < 2**31
        if kind != "ABORT" and transaction not in own and parse_lsn(lsn) >= position and (has_changed or not is_whole):
            time = _TIME.search(details)
            when = datetime.fromisoformat(time[0]).replace(tzinfo=UTC) if time else datetime.now(UTC)
            found.count, found.last = found.count + 1, Commit(parse_lsn(lsn), when)
            found.is_certain &= has_changed
            prepared = _PREPARED_ID.match(details) if kind == "COMMIT_PREPARED" else None
            found.has_finished |= finished.includes(int(prepared[1] if prepared else transaction), found.last.lsn)
    return found


def _file_in(details: str) -> str:
    return file[1] if (file := _FILE.search(details)) else ""


def _is_change(manager: str, kind: str, details: str) -> bool:
    if manager in ("Heap", "Heap2"):
        return kind in _ROW_CHANGES and _file_in(details) not in STATISTICS
    if manager == "LogicalMessage":
        return 'prefix "pgherd"' not in details
    return manager not in _WITHOUT_ROWS
