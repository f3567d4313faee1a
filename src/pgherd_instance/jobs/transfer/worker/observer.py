"""Reads the state of both sides for the :mod:`decision`, after it has ended the sessions of earlier workers."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

import psycopg

from pgherd_instance.jobs.transfer.decision import ENDINGS, Databases, Side, Unknown, must_open
from pgherd_instance.jobs.transfer.rehearsal import scratch
from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Server, Transfer

END_PREDECESSORS = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE application_name = %s AND usename = current_user AND pid <> pg_backend_pid()
"""


class Observation(NamedTuple):
    """The state of both sides. ``error`` is the reason why one could not be read."""

    source: Side
    target: Side
    error: psycopg.Error | None = None


class Observer:
    """Reads both sides. ``links`` returns the transfer's databases."""

    def __init__(self, transfer: Transfer, links: Callable[[], Sequence[Link]]) -> None:
        self._transfer = transfer
        self._links = links
        self._evicted: set[str] = set()

    def observe(self, undecided: Observation | None) -> Observation:
        """Read both sides. Raises psycopg.Error if nothing is known.

        ``undecided`` is an earlier observation without a decision. A decision is committed in the first database, so
        the others need no login while that has none.
        """
        transfer = self._transfer
        self._evict(transfer.local)
        if transfer.request.stage in ENDINGS and (alone := self._without_remote()):
            return alone
        self._evict(transfer.target)
        links = self._links()
        if undecided and links and not links[0].target.state.decision.get():
            return undecided
        target = _read(link.target for link in links)
        if must_open(target):
            return Observation(Unknown.UNREAD, target)  # clients must not wait for a source that hangs
        try:
            self._evict(transfer.source)
            return Observation(_read(link.source for link in links), target)
        except psycopg.Error as error:
            return Observation(Unknown.UNREAD, target, error)

    def evict_again(self) -> None:
        """End the transfer's sessions before the next observation. One whose connection broke may still commit."""
        self._evicted.clear()

    def _without_remote(self) -> Observation | None:
        """Return the state of this cluster alone, if the other server is unreachable."""
        try:
            self._transfer.remote.rows("SELECT 1")
        except psycopg.OperationalError as error:
            local = _read(self._transfer.local.databases())
            if self._transfer.request.is_export:
                return Observation(local, Unknown.UNREACHABLE, error)
            return Observation(Unknown.UNREACHABLE, local, error)
        return None

    def _evict(self, server: Server) -> None:
        """End the sessions of an earlier worker. Its statements would continue, and could commit a decision."""
        if str(server) in self._evicted:
            return
        while server.rows(END_PREDECESSORS, server.name):
            time.sleep(replication.POLL_INTERVAL)
        if server is self._transfer.target:
            scratch.drop_abandoned(server)
        self._evicted.add(str(server))


def _read(databases: Iterable[Database]) -> Databases:
    return tuple(database.state.for_decision() for database in databases)
