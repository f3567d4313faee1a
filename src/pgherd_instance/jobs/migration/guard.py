# ruff: noqa: S608 - only constants are interpolated
"""Cancels a migration's statement once a client has waited half of the limit for it.

The other half is for the rollback, and for the queue to drain. The guard sets no ``lock_timeout``: that would end a
concurrent index build that blocks no client, and not a rewrite that blocks all.
"""

from __future__ import annotations

import statistics
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from psycopg.rows import class_row

from pgdiagnosis.migration.scripts import shown
from pgherd_instance.jobs.migration.login import Connection
from pgherd_instance.jobs.migration.replicas import LockQueue, ReplicaGuard
from pgjobs.migration import MigrationSettings, Stall

ROLE_PARAMETERS = {"deadlock_timeout": "50ms"}
"""Autovacuum gives way only to a session that has waited this long. The default is longer than an attempt."""
MAX_STATEMENT_LENGTH = 300
FORGOTTEN_AFTER = 60.0
"""Seconds after which a client's last wait no longer counts."""
MENTIONED_AFTER = 3.0
"""Seconds after which the user learns what a statement waits for."""

_WAITS = "wait_event_type = 'Lock' AND wait_event <> 'advisory'"
_SESSIONS = f"""
WITH busy AS MATERIALIZED (
    SELECT * FROM pg_stat_get_activity(NULL) WHERE {_WAITS} OR usesysid = %(role)s AND xact_start IS NOT NULL)
SELECT pid, xact_start AS began, query, state <> 'active' AS is_idle,
    CASE WHEN wait_event_type = 'Lock' THEN pg_blocking_pids(pid) ELSE '{{}}' END AS blockers,
    EXISTS (SELECT FROM busy WHERE usesysid IS DISTINCT FROM %(role)s) AS others_wait
FROM busy WHERE usesysid = %(role)s"""
_BLOCKED_CLIENTS = """
WITH locks AS MATERIALIZED (
    SELECT pid, granted, virtualtransaction, relation,
        (locktype, database, relation, page, tuple, virtualxid, transactionid, classid, objid, objsubid)::text AS target
    FROM pg_locks WHERE NOT fastpath AND locktype <> 'advisory' AND (NOT granted OR pid = ANY(%(own)s))),
queued AS MATERIALIZED (
    SELECT * FROM locks WHERE NOT granted AND pid <> ALL(%(own)s)
        AND target IN (SELECT target FROM locks WHERE pid = ANY(%(own)s)))
SELECT DISTINCT virtualtransaction, blocker, coalesce(relation, 0)
FROM queued JOIN pg_stat_get_activity(NULL) USING (pid), unnest(pg_blocking_pids(pid)) AS blocker
WHERE blocker = ANY(%(own)s) AND backend_type = 'client backend' AND application_name <> 'pgherd sampler'"""
"""pg_blocking_pids() is expensive, so it runs only for clients that want something that the migration has or wants."""
_HOLDERS = """
SELECT pid, relation FROM pg_locks
WHERE pid = ANY(%s) AND relation = ANY(%s::oid[]) AND granted AND mode = 'AccessExclusiveLock'"""
_TRANSACTIONS = """
SELECT pid, xact_start, CASE WHEN query LIKE 'autovacuum:%%wraparound)' THEN 'a vacuum against wraparound'
    ELSE 'a transaction of ' || coalesce(nullif(application_name, ''), usename, backend_type) END
FROM pg_stat_activity WHERE pid = ANY(%s) AND xact_start IS NOT NULL ORDER BY xact_start"""
_SIGNAL = "SELECT pg_{}_backend(pid) FROM pg_stat_get_activity(%s) WHERE wait_event IS DISTINCT FROM 'SyncRep'"
"""A cancelled commit would be confirmed without its synchronous copy."""
_BUILDS = """
SELECT index_relid FROM pg_stat_progress_create_index JOIN pg_stat_activity USING (pid) WHERE usesysid <> %s"""


@dataclass(frozen=True)
class Session:
    """A session of the migration that has a transaction."""

    pid: int
    began: datetime
    query: str
    is_idle: bool
    blockers: list[int]
    others_wait: bool


@dataclass
class BlockingTime:
    """The time for which a session has kept clients waiting, and the part of it in which it waited itself."""

    seconds: float = 0
    waiting: float = 0
    blockers: list[int] = field(default_factory=list)

    def add(self, seconds: float, blockers: list[int]) -> None:
        """Count a period in which the session itself waited for these ``blockers``, if any."""
        self.seconds += seconds
        if blockers:
            self.waiting += seconds
            self.blockers = blockers

    @property
    def responsible_blockers(self) -> list[int]:
        """The session's last blockers, if it has waited for at least half of the time."""
        return self.blockers if self.waiting >= self.seconds / 2 else []


class BlockedClient(NamedTuple):
    """A client's transaction that waits for the migration's session ``blocker``. ``relation`` is 0 for a row lock."""

    transaction: str
    blocker: int
    relation: int


@dataclass
class ClientWait:
    """The time that a client's transaction has spent behind the migration, and when it was last seen there."""

    seconds: float = 0
    seen_at: float = 0


class LockGuard:
    """Watches the sessions of one role. Other threads may read its public attributes."""

    def __init__(self, connection: Connection, user: str, settings: MigrationSettings, replicas: ReplicaGuard) -> None:
        self._connection = connection
        self._settings = settings
        self._replicas = replicas
        self._role = connection.execute("SELECT oid FROM pg_roles WHERE rolname = %s", [user]).fetchall()[0][0]
        self._client_waits: dict[str, ClientWait] = {}
        self._blocking_times: dict[int, BlockingTime] = {}
        self._cancelled: dict[tuple[int, datetime], float] = {}
        self._waiting_since: dict[int, float] = {}
        self._awaited: dict[tuple[int, datetime], str] = {}
        self._checked_at = self._builds_read_at = time.monotonic()
        self.stalls: list[Stall] = []
        self.longest_wait = 0.0
        """Most seconds that a client of any member has waited for the migration."""
        self.foreign_indexes: set[int] = set()
        """Indexes that other roles were seen building."""
        self.waits_for = ""
        """The blocker of a statement that waits while no client waits behind it."""

    @property
    def obstacle(self) -> str:
        """The blocker of the last cancelled statement, for as long as it exists."""
        return next(iter(list(self._awaited.values())), "") or self._replicas.obstacle

    def watch(self, ended: threading.Event) -> None:
        """Guard until the event is set. Raises psycopg.Error if the server is lost."""
        while not ended.wait(self._replicas.interval):
            self.check()

    def check(self) -> None:
        """Read the migration's sessions once, and stop those that exceed a limit."""
        now = time.monotonic()
        elapsed = now - self._checked_at
        self._checked_at = now
        with self._connection.cursor(row_factory=class_row(Session)) as cursor:
            sessions = {one.pid: one for one in cursor.execute(_SESSIONS, {"role": self._role}, prepare=True)}
        self._protect_clients(sessions, elapsed)
        self._protect_readers(sessions)
        self._limit_waiting(sessions)
        self._replicas.mirror(self._connection)
        if self._awaited:
            present = self._transactions([pid for pid, _ in self._awaited])
            self._awaited = {one: text for one, text in self._awaited.items() if one in present}
        if now - self._builds_read_at >= 1:
            self._builds_read_at = now
            self.foreign_indexes |= {oid for (oid,) in self._connection.execute(_BUILDS, [self._role])}
            self._client_waits = {
                transaction: wait
                for transaction, wait in self._client_waits.items()
                if now - wait.seen_at < FORGOTTEN_AFTER
            }

    def _protect_clients(self, sessions: Mapping[int, Session], elapsed: float) -> None:
        """Stop the sessions that block clients of the primary for too long.

        Waits add up within a client's transaction, because it may meet several locks of the migration.
        """
        clients = self._blocked_clients(sessions)
        for transaction in {client.transaction for client in clients}:
            wait = self._client_waits.setdefault(transaction, ClientWait())
            wait.seconds += elapsed
            wait.seen_at = self._checked_at
            self.longest_wait = max(self.longest_wait, wait.seconds)
        blocking_pids = {client.blocker for client in clients}
        self._blocking_times = {pid: self._blocking_times.get(pid, BlockingTime()) for pid in blocking_pids}
        for pid, blocking in self._blocking_times.items():
            blocking.add(elapsed, sessions[pid].blockers)
            queued = [client for client in clients if client.blocker == pid]
            waited = max(self._client_waits[client.transaction].seconds for client in queued)
            if waited >= self._settings.max_wait / 2:
                relation = statistics.mode(client.relation for client in queued)
                queue = LockQueue(clients=len(queued), waited=waited)
                self._stop(sessions[pid], blocking.responsible_blockers, relation, queue)

    def _blocked_clients(self, sessions: Mapping[int, Session]) -> list[BlockedClient]:
        if not any(session.others_wait for session in sessions.values()):
            return []
        rows = self._connection.execute(_BLOCKED_CLIENTS, {"own": list(sessions)})
        return [BlockedClient(*row) for row in rows]

    def _protect_readers(self, sessions: Mapping[int, Session]) -> None:
        """Stop the sessions that block readers of a replica for too long.

        A replica replays an exclusive lock, and keeps it until the transaction ends on the primary.
        """
        late = self._replicas.late
        self.longest_wait = max(self.longest_wait, self._replicas.longest_wait)
        if not sessions or not late:
            return
        holders = self._connection.execute(_HOLDERS, [list(sessions), list(late)]).fetchall()
        for pid, relation in dict(holders).items():
            self._stop(sessions[pid], sessions[pid].blockers, relation, late[relation])

    def _limit_waiting(self, sessions: Mapping[int, Session]) -> None:
        """Report the statement that has waited longest for a lock, and stop it at the timeout."""
        waiting = [session for session in sessions.values() if session.blockers]
        self._waiting_since = {one.pid: self._waiting_since.get(one.pid, self._checked_at) for one in waiting}
        longest = min(waiting, key=lambda one: self._waiting_since[one.pid], default=None)
        seconds = self._checked_at - self._waiting_since[longest.pid] if longest else 0
        if longest is None or seconds < min(MENTIONED_AFTER, self._settings.timeout):
            self.waits_for = ""
        elif seconds > self._settings.timeout:
            self._stop(longest, longest.blockers, relation=0, queue=LockQueue())
        elif not self.waits_for:
            self.waits_for = self._describe(longest.blockers)

    def _stop(self, session: Session, blockers: Sequence[int], relation: int, queue: LockQueue) -> None:
        """Cancel the statement, or end the session. The stall is recorded first, to be known when the tool fails.

        A cancel does nothing between two statements, and keeps the locks from before a savepoint.
        """
        if (cancelled := self._cancelled.get((session.pid, session.began))) is not None:
            if self._checked_at - cancelled >= min(0.1, self._settings.max_wait / 10):
                self._signal("terminate", session.pid)
            return
        self._cancelled[session.pid, session.began] = self._checked_at
        self._awaited = self._transactions(blockers)
        self._replicas.await_readers(blockers)
        table = self._connection.execute("SELECT relname FROM pg_class WHERE oid = %s", [relation]).fetchone()
        self.stalls.append(
            Stall(
                statement=shown(session.query)[:MAX_STATEMENT_LENGTH],
                table=table[0] if table else "",
                clients=queue.clients,
                waited=round(queue.waited, 2),
                replica=queue.replica,
                blocker=self._describe(blockers) if blockers else "",
                is_idle=session.is_idle and not blockers,
            )
        )
        self._signal("terminate" if session.is_idle else "cancel", session.pid)

    def _describe(self, blockers: Sequence[int]) -> str:
        """Name the one of these sessions that the user should look at."""
        if reader := self._replicas.reader_among(blockers):
            return reader
        fallback = "a prepared transaction" if 0 in blockers else "another session"
        return next(iter(self._transactions(blockers).values()), fallback)

    def _transactions(self, pids: Sequence[int]) -> dict[tuple[int, datetime], str]:
        """Describe the open transactions of these sessions, the oldest first."""
        rows = self._connection.execute(_TRANSACTIONS, [[pid for pid in pids if pid != self._replicas.pid]])
        return {(pid, began): f"{what} (pid {pid})" for pid, began, what in rows}

    def _signal(self, verb: str, pid: int) -> None:
        self._connection.execute(_SIGNAL.format(verb).encode(), [pid])
