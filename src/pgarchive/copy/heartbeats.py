"""Sends the copy's heartbeats, so that a recovery also waits for a cluster that reaches only this store.

They are not copied, because a copied heartbeat would look fresh. They have the numbers of the first archive's, so that
the record of a successor applies to both stores.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import NoReturn

from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.copy import stores
from pgarchive.copy.state import HEARTBEAT, VARIABLE, State
from pgarchive.errors import ArchiveError
from pgarchive.ownership import heartbeat, record
from pgarchive.store import SHORT_PATIENCE, Store, open_store

logger = logging.getLogger(__name__)

ALONE_AFTER = 1.5 * heartbeat.INTERVAL
"""Seconds without a heartbeat in the first archive after which the copy gets one anyway."""


class Heartbeats:
    """Call :meth:`run`, or :meth:`step`, from one thread. ``variables`` are the first archive's."""

    def __init__(self, data: Path, variables: Mapping[str, str]) -> None:
        self._directory, self._variables = WalDirectory(data, ""), variables
        self._state = State(Path(variables[VARIABLE]))
        self._copy: Mapping[str, str] = {}
        self._root: Store | None = None
        self._due = threading.Event()
        self._of_first = -1
        self.sequence: int | None = None
        """The number of the copy's last heartbeat, if this member has sent it."""

    def follow(self, sequence: int) -> None:
        """Note a heartbeat that the first archive has got. Another thread calls this, and never waits."""
        self._of_first = sequence
        self._due.set()

    def run(self) -> NoReturn:
        while True:
            self._due.wait(ALONE_AFTER)
            self._due.clear()
            problem = ""
            try:
                self.step()
            except (ArchiveError, OSError) as error:
                problem = stores.explain(error, self._copy)
            if self._state.note_problem(HEARTBEAT, problem):
                logger.warning("the copy %s", f"gets no heartbeat: {problem}" if problem else "answers again")
                self._state.request_comparison()

    def step(self) -> None:
        """Claim the copy on a leader, and send a heartbeat on a primary. Raises ArchiveError, OSError."""
        is_primary = self._directory.accepts_writes()
        if not (is_primary or self._state.leading.exists()):
            self.sequence = None
            return
        if self._root is None:
            self._copy = stores.variables_of(self._variables)
            self._root = open_store(record.without_version(self._copy), SHORT_PATIENCE)
        stores.claim(self._root, self._copy)
        if not is_primary:
            return
        cluster = record.Cluster.of(self._copy)
        sender = cluster.incarnation if cluster else ""
        reach = self._state.reach
        until = reach.until if reach and reach.has_tails else None
        self.sequence = heartbeat.send(self._root, until, sender, self.sequence, self._of_first)
