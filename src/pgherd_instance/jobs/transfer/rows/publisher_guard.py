"""Protects the publishing server, in a thread of its own, because the other steps can block for hours.

* A slot that retains more WAL than the limit is dropped. Only that frees the disk; a pause alone would fill it. If it
  is the slot of one table's copy, the finished tables keep following. At half the limit, no new work starts.
* A table that can no longer be published is withdrawn, unless the event trigger of :mod:`replication` has done so.
* If subscriptions take turns, the one that lags most gets the next, even while the worker builds an index.

It holds one session, and reads only slots and statistics of the whole server. It reads the catalog of a database after
a rollback there, which may be a write that the publication has broken.
"""

from __future__ import annotations

import logging
import random
import re
import threading
import time
from collections.abc import Sequence
from itertools import filterfalse

import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer.rows import replication, subscription_limit
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, first_line
from pgherd_instance.replication import publishable
from pgherd_instance.replication.slots import Slots

logger = logging.getLogger(__name__)

INTERVAL = 2.0
PUBLISHED = "SELECT prrelid FROM pg_publication_rel r JOIN pg_publication p ON p.oid = r.prpubid WHERE pubname = %s"
OVERVIEW = """
SELECT database::text, max(pg_current_wal_lsn() - restart_lsn),
  CASE WHEN current_setting('track_counts')::bool THEN pg_stat_get_db_xact_rollback(datoid) END
FROM pg_replication_slots WHERE strpos(slot_name, %s) = 1 OR slot_name ~ '_sync_' GROUP BY database, datoid
"""
LAG_FOR_TURN = 64 * 2**20
"""Bytes of lag from which a database gets a turn, or an eighth of the limit if that is less."""
READING_INTERVAL_FACTOR = 20
"""Reading catalogs takes at most one in so many seconds."""
MAX_WAIT = 30.0
"""Seconds after which the next reading may begin anyway."""


class PublisherGuard:
    """Watches the databases from :meth:`watch` until :meth:`stop`. ``limit`` is in bytes."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._watched: tuple[Sequence[Database], Sequence[Database]] = (), ()
        self._connected: Database | None = None
        self._rollbacks: dict[str, int | None] = {}
        self._next_reading = 0.0
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="guard", daemon=True)
        self._thread.start()

    def watch(self, databases: Sequence[Database], subscribers: Sequence[Database] = ()) -> None:
        """Watch these databases instead of the previous ones.

        ``subscribers`` are the copies of the databases, in the same order.
        """
        self._watched = databases, subscribers

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopped.wait(INTERVAL):
            try:
                databases, subscribers = self._watched
                self._inspect(databases)
                if len(subscribers) > subscription_limit.MAX_ENABLED:
                    self._give_turn([Link(*pair) for pair in zip(databases, subscribers, strict=True)])
            except psycopg.Error as error:
                logger.warning("cannot watch %s: %s", self._connected, first_line(error))
                self._disconnect()
        self._disconnect()

    def _inspect(self, databases: Sequence[Database]) -> None:
        if not databases:
            self._disconnect()
            return
        watched = {database.name: database for database in databases}
        is_inside = (
            self._connected and self._connected.server is databases[0].server and self._connected.name in watched
        )
        # Any database shows all slots. One that refuses logins must not be chosen every time.
        own = self._connected if self._connected and is_inside else self._connect_to(random.choice(databases))
        found = [row for row in own.run(OVERVIEW, own.server.name).fetchall() if row[0] in watched]
        for name, retained, _ in found:
            if (retained or 0) > self._limit:
                _limit_wal(self._connect_to(watched[name]), self._limit)
        suspects = {name: count for name, _, count in found if count is None or count != self._rollbacks.get(name)}
        if suspects and (began := time.monotonic()) >= self._next_reading:
            # The dictionary has the order of the last readings.
            order = list(self._rollbacks)
            name = min(suspects, key=lambda one: order.index(one) if one in order else -1)
            self._rollbacks.pop(name, None)
            self._rollbacks[name] = None
            _withdraw_unidentified(self._connect_to(watched[name]))
            self._rollbacks[name] = suspects[name]
            self._next_reading = began + min(MAX_WAIT, READING_INTERVAL_FACTOR * (time.monotonic() - began))

    def _give_turn(self, links: Sequence[Link]) -> None:
        if self._connected is None or not subscription_limit.TURN_LOCK.acquire(blocking=False):
            return
        try:
            slots = Slots(self._connected.session, f"^{re.escape(self._connected.server.name)}")
            lag = slots.lag()
            subscribers = {replication.name_of(link): link.target for link in links}
            unused = (slot.name for slot in slots.read() if not slot.sender and slot.name in subscribers)
            lagging = [name for name in unused if lag.get(name, 0) > min(LAG_FOR_TURN, self._limit // 8)]
            for name in sorted(filterfalse(subscription_limit.is_reserved, lagging), key=lambda one: -lag[one]):
                with subscribers[name].with_new_session() as target:
                    if subscription_limit.take(Link(self._connected, target), name):
                        return
        finally:
            subscription_limit.TURN_LOCK.release()

    def _connect_to(self, database: Database) -> Database:
        if (
            self._connected is None
            or self._connected.server is not database.server
            or self._connected.name != database.name
        ):
            self._disconnect()
            self._connected = Database(database.server, database.name, is_kept=True)
        return self._connected

    def _disconnect(self) -> None:
        if self._connected:
            self._connected.close()
        self._connected = None


def backlog(link: Link) -> int:
    """Return the bytes of retained WAL that waiting can free: the lag, or that of the oldest copy of a table."""
    retained = replication.slots(link.source).retained()
    copies = (size for slot, size in retained.items() if replication.is_of_copy(slot))
    return max([replication.lag(link), *copies])


def _limit_wal(source: Database, limit: int) -> None:
    if not source.has_state():
        return
    slots = replication.slots(source)
    for slot, retained in slots.retained().items():
        if retained > limit:
            is_of_copy = replication.is_of_copy(slot)
            exceeded = source.state.copy_exceeded_limit if is_of_copy else source.state.exceeded_limit
            try:
                exceeded.set(limit)
            finally:  # a full disk may refuse the record
                (replication.named_slot(source, slot) if is_of_copy else slots).drop()


def _withdraw_unidentified(source: Database) -> None:
    published = {oid for (oid,) in source.run(PUBLISHED, source.server.name).fetchall()}
    for problem in (one for one in publishable.problems(source.session) if one.oid in published):
        source.run("ALTER PUBLICATION {name} DROP TABLE ONLY {table}", table=sql.Identifier(*problem.parts))
