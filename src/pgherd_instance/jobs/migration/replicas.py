"""Protects the readers on replicas, which replay each exclusive lock of a migration.

A replayed lock queues behind a long query, and all readers queue behind the lock. Cancelling the migration does not
help then, because its rollback comes later in the WAL. So the primary *mirrors* long queries: it holds their locks too,
and the migration waits for them as for a query on the primary. A query that began just before the lock escapes this.
It is cancelled, as PostgreSQL would do after ``max_standby_streaming_delay``.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import psycopg

from pgherd_instance.jobs.migration.login import Connection, connect

RECONNECT_AFTER = 2.0
_LOCKS = """
WITH noted AS MATERIALIZED (
    SELECT pid, backend_type = 'startup' AS is_replay, wait_event_type IS NOT DISTINCT FROM 'Lock' AS waits,
        coalesce(nullif(application_name, ''), usesysid::regrole::text) AS client
    FROM pg_stat_get_activity(NULL)
    WHERE backend_type IN ('startup', 'client backend')
        AND (wait_event_type = 'Lock' OR xact_start < clock_timestamp() - make_interval(secs => %s)))
SELECT pid, virtualtransaction, relation, granted, is_replay, waits, client FROM noted JOIN pg_locks USING (pid)
WHERE EXISTS (SELECT FROM noted) AND locktype = 'relation' AND relation >= 16384 AND NOT (is_replay AND granted)
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"""
_END_HOLDERS = """
SELECT pid, CASE WHEN state = 'active' AND pid <> ALL(%s) THEN pg_cancel_backend(pid) ELSE pg_terminate_backend(pid) END
FROM pg_stat_activity WHERE backend_type = 'client backend' AND datname = current_database()
    AND pid IN (SELECT pid FROM pg_locks WHERE relation = %s AND granted)"""
_NAMES = "SELECT oid, oid::regclass::text FROM pg_class WHERE oid = ANY(%s::oid[]) AND relkind IN ('r', 'p', 'v')"
_WANTED = """
SELECT relation, (SELECT pg_get_userbyid(usesysid) = %s FROM pg_stat_get_activity(pid)) FROM pg_locks
WHERE relation = ANY(%s::oid[]) AND NOT granted AND mode = 'AccessExclusiveLock'"""


class LockQueue(NamedTuple):
    """Clients that wait for one table, on a ``replica`` or on the primary. The first has ``waited`` longest."""

    replica: str = ""
    clients: int = 0
    waited: float = 0


class ReplicaWatcher:
    """Watches one replica in a thread, so that a silent one never delays the guard."""

    def __init__(self, name: str, server: Mapping[str, str], user: str, max_wait: float, notes: list[str]) -> None:
        self._name = name
        self._server = server
        self._user = user
        self._max_wait = max_wait
        self._notes = notes
        self._since: dict[str, float] = {}
        self._signalled_pids: list[int] = []
        self.is_gone = threading.Event()
        self.was_tried = False
        self.longest_wait = 0.0
        self.readers: dict[int, str] = {}
        """Relation → a long transaction that has read it."""
        self.late: dict[int, LockQueue] = {}
        """Relation → readers that have waited too long for a lock that the replay holds."""
        threading.Thread(target=self._watch, name=name, daemon=True).start()

    def _watch(self) -> None:
        while not self.is_gone.is_set():
            try:
                keywords = {"connect_timeout": 3, "tcp_user_timeout": 3000}
                with contextlib.closing(connect(self._server, self._user, **keywords)) as connection:
                    while not self.is_gone.wait(interval_for(self._max_wait)):
                        self._check(connection)
                        self.was_tried = True
            except psycopg.Error as error:
                self.readers = {}
                self.late = {}
                self.was_tried = True
                self._note(f"readers on {self._name} are not protected: {str(error).splitlines()[0]}")
                self.is_gone.wait(RECONNECT_AFTER)

    def _check(self, connection: Connection) -> None:
        """Find the long queries and the waiting readers, and end the queries that hold up the replay."""
        now = time.monotonic()
        readers = {}
        replayed = set()
        queued: dict[int, list[str]] = defaultdict(list)
        locks = connection.execute(_LOCKS, [self._max_wait / 4], prepare=True)
        for pid, transaction, relation, granted, is_replay, waits, client in locks:
            if is_replay:
                replayed.add(relation)
            elif not granted:
                queued[relation].append(transaction)
            elif not waits:
                readers[relation] = f"a transaction of {client} on {self._name} (pid {pid})"
        first_seen = now - interval_for(self._max_wait)
        self._since = {one: self._since.get(one, first_seen) for waiting in queued.values() for one in waiting}
        queues = {
            relation: LockQueue(self._name, len(waiting), now - min(self._since[one] for one in waiting))
            for relation, waiting in queued.items()
        }
        self.readers = readers
        self.longest_wait = max([self.longest_wait, *(queue.waited for queue in queues.values())])
        self.late = {relation: queue for relation, queue in queues.items() if queue.waited >= self._max_wait / 2}
        if self.late:
            # While the replay waits for one lock, it also keeps the others.
            for relation in replayed:
                self._end_holders(connection, relation)
        if any(queue.waited > self._max_wait for queue in self.late.values()):
            self._note(f"readers on {self._name} waited longer than the limit, because its replay was late")

    def _end_holders(self, connection: Connection, relation: int) -> None:
        """Cancel the queries that lock a relation. End their sessions if they are idle, or were cancelled before."""
        for pid, _ in connection.execute(_END_HOLDERS, [self._signalled_pids, relation]).fetchall():
            self._signalled_pids.append(pid)
            self._note(f"ended a query on {self._name} (pid {pid}): readers waited behind it for a replayed lock")

    def _note(self, sentence: str) -> None:
        if sentence not in self._notes:
            self._notes.append(sentence)


class ReplicaGuard:
    """All replicas, and the transaction on the primary that mirrors their long queries."""

    def __init__(self, primary: Mapping[str, str], user: str, max_wait: float, notes: list[str]) -> None:
        self._primary = primary
        self._user = user
        self._max_wait = max_wait
        self._notes = notes
        self._connection = connect(primary, user, prepare_threshold=None)
        self._replicas: dict[tuple[str, str], ReplicaWatcher] = {}
        self._held: set[int] = set()
        self._unmirrored: set[int] = set()
        """Relations that are not mirrored: they cannot be, or another client would wait for the mirror."""
        self._wanted: set[int] = set()
        """Mirrored relations that the migration waits for."""
        self._awaited: set[str] = set()
        self.interval = interval_for(max_wait)
        self.pid = self._connection.info.backend_pid

    def follow(self, addresses: Mapping[str, str]) -> None:
        """Watch exactly these replicas. An address is a host, and may end with a space and a port."""
        for key in self._replicas.keys() - addresses.items():
            self._replicas[key].is_gone.set()
        self._replicas = {key: self._replicas.get(key) or self._start_watcher(*key) for key in addresses.items()}

    def close(self) -> None:
        self.follow({})
        self._connection.close()

    @property
    def longest_wait(self) -> float:
        """Most seconds that a reader has waited for a lock on any replica."""
        return max((one.longest_wait for one in self._replicas.values()), default=0.0)

    @property
    def late(self) -> dict[int, LockQueue]:
        """The readers that have waited too long on any replica, by relation."""
        return {relation: queue for one in self._replicas.values() for relation, queue in one.late.items()}

    @property
    def obstacle(self) -> str:
        """A replica that has not been checked yet, or a query that the last cancelled statement waited for."""
        untried = (f"the first look at {name}" for (name, _), one in self._replicas.items() if not one.was_tried)
        return next(untried, "") or min(self._awaited & set(self._readers.values()), default="")

    def reader_among(self, blockers: Sequence[int]) -> str:
        """Describe the query for which the mirror blocks the migration, if it is among these sessions."""
        readers = self._readers if self.pid in blockers else {}
        return next((readers[one] for one in self._wanted if one in readers), next(iter(readers.values()), ""))

    def await_readers(self, blockers: Sequence[int]) -> None:
        """Make the query that :meth:`reader_among` finds the obstacle to the next attempt."""
        self._awaited = {self.reader_among(blockers)}

    def mirror(self, primary: Connection) -> None:
        """Hold the locks of the replicas' long queries. They can only be released together."""
        wanted = primary.execute(_WANTED, [self._user, list(self._held)]).fetchall() if self._held else []
        self._wanted = {relation for relation, is_own in wanted if is_own}
        self._unmirrored |= {relation for relation, is_own in wanted if not is_own}
        needed = self._readers.keys() - self._unmirrored
        blocks_others = bool(self._held & self._unmirrored)
        holds_too_much = bool(self._held - needed)
        holds_migration_back = bool(self._wanted & needed)
        if blocks_others or (holds_too_much and not holds_migration_back):
            self._connection.execute("ROLLBACK")
            self._held = set()
        if new := needed - self._held:
            names = dict(primary.execute(_NAMES, [list(new)]).fetchall())
            self._unmirrored |= new - names.keys()
            for relation, name in names.items():
                self._lock(relation, name)

    def _lock(self, relation: int, name: str) -> None:
        self._connection.execute("SAVEPOINT one" if self._held else "BEGIN; SAVEPOINT one")
        try:
            self._connection.execute(f"LOCK ONLY {name} IN ACCESS SHARE MODE NOWAIT; RELEASE one".encode())
            self._held.add(relation)
        except psycopg.Error:
            self._connection.execute("ROLLBACK TO one; RELEASE one" if self._held else "ROLLBACK")

    @property
    def _readers(self) -> dict[int, str]:
        return {relation: text for one in self._replicas.values() for relation, text in one.readers.items()}

    def _start_watcher(self, name: str, address: str) -> ReplicaWatcher:
        host, _, port = address.partition(" ")
        server = {**self._primary, "host": host, "port": port or self._primary["port"]}
        return ReplicaWatcher(name, server, self._user, self._max_wait, self._notes)


def interval_for(max_wait: float) -> float:
    """Return the seconds between two checks."""
    return min(0.25, max_wait / 16)
