"""Checks how far a private server has replayed an archive, before anything else uses its data.

Invariant: a copy that lacks a planned commit never becomes a data directory. It stays on the volume, and further
attempts fail without touching it, until the target, the backup or the WAL files at that position change.
"""

from __future__ import annotations

import contextlib
import json
import logging
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from pgarchive import replayed
from pgarchive.archive import read_contents
from pgarchive.catalog import Found
from pgarchive.choose import Impossible
from pgarchive.control_file import ControlFile
from pgarchive.errors import ArchiveError, Damaged
from pgarchive.names import Timeline, history_file
from pgherd_instance.postgres.private_settings import Libraries
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import SHORT_REPLAY
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

SETTINGS = {"lc_messages": "C", "log_min_messages": "warning", "log_timezone": "UTC"}
"""Parameters that give the log the form that is read here."""
_UNREADABLE = re.compile(r"LOG:  (.*(?:invalid|incorrect|unexpected|out-of-sequence|contrecord|different database).*)")
_LAST_RECORD = re.compile(r"LOG: .* redo done at ([0-9A-F]+/[0-9A-F]+)")
_LAST_TRANSACTION = re.compile(r"LOG: .* last completed transaction was at log time ([-\d]+ [\d:.]+\+00)")


class ShortReplay(Damaged):
    """The archived WAL does not lead to the target."""

    def __init__(self, refusal: Impossible, data: Path) -> None:
        super().__init__(refusal.reason)
        self.refusal, self._data = refusal, data

    def with_fix(self, fix: str) -> str:
        """Return the message for the user. ``fix`` may refer to the nearest possible target as "that time"."""
        return f"{self.refusal}. {fix}. The copy is kept in {self._data.name}"


@dataclass
class ReplayCheck:
    """Follows one recovery of ``data``."""

    found: Found
    data: Path
    _promoted_at: int = 0
    _last_record: int = 0
    _last_transaction: datetime | None = None
    _cause: str = ""

    def read(self, line: str) -> None:
        """Take a line of the server's log."""
        if record := _LAST_RECORD.search(line):
            self._last_record = parse_lsn(record[1])
        elif transaction := _LAST_TRANSACTION.search(line):
            self._last_transaction = datetime.fromisoformat(transaction[1])
        elif not self._last_record and (cause := _UNREADABLE.search(line)):
            self._cause = cause[1]

    def require_target(self) -> None:
        """Raise InstanceError if the server has promoted too early. Its new timeline begins where the replay ended."""
        number = ControlFile.read(self.data).timeline
        self._promoted_at = Timeline.parse(number, (self.data / "pg_wal" / history_file(number)).read_text()).start
        if replayed.is_short(self.found, self._promoted_at):
            raise InstanceError("the replay ended before its target")

    @contextlib.contextmanager
    def explaining(self) -> Iterator[None]:
        """Replace the block's error with ShortReplay, if that is its cause. The block must read the log to its end."""
        try:
            yield
        except InstanceError:
            # Since version 13, a server that misses an explicit target exits instead of promoting.
            found, end = self.found, self._promoted_at or self._last_record + 1
            if not replayed.is_short(found, end):
                raise
            files = replayed.files_at(found.directory.contents, found.choice, end)
            whole_files.write_durably(self.data / SHORT_REPLAY, json.dumps([end, self._cause, files]))
            if files != replayed.files_at(read_contents(found.directory.archive), found.choice, end):
                problem = f"the replay ended before {found.limit}, at WAL files that have changed meanwhile"
                raise ArchiveError(f"{problem}. To fix: try again") from None
            raise ShortReplay(replayed.refusal(found, end, self._cause), self.data) from None

    def report(self) -> str:
        """Describe the finished replay, and name the libraries without which some of its tables may be unusable."""
        if dropped := ", ".join(Libraries.of(self.data).dropped):
            fix = "If the data needs it, add it to spec.extensions.preload or shared_preload_libraries"
            return f"{self._reached()}; the backup preloaded {dropped}, and this cluster does not. {fix}"
        return self._reached()

    def _reached(self) -> str:
        """A replay without a limit also gets what was archived since the plan."""
        found, choice = self.found, self.found.choice
        if found.limit.is_limited or self._last_transaction == choice.last_commit:
            return choice.report
        try:
            # The time in the log can also be that of a rollback.
            commit = replayed.last_commit(found, read_contents(found.directory.archive), self._promoted_at)
        except ArchiveError as error:
            logger.warning("cannot look up the last commit, so the last transaction is reported: %s", error)
            commit = self._last_transaction or choice.last_commit
        return replace(choice, last_commit=commit).report


def refuse_repetition(found: Found, data: Path) -> None:
    """Raise ShortReplay if this plan would end where the replay of ``data`` has."""
    note = data / SHORT_REPLAY
    if note.exists():
        end, cause, files = json.loads(note.read_text())
        if files == replayed.files_at(found.directory.contents, found.choice, end) and replayed.is_short(found, end):
            raise ShortReplay(replayed.refusal(found, end, cause), data)
        note.unlink()
