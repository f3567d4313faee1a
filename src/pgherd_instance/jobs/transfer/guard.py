"""Protects the publishing server, in a thread of its own, because the other steps can block for hours.

* A slot that retains more WAL than the limit is dropped. Only that frees the disk; a pause alone would fill it. If it
  is the slot of one table's copy, the finished tables keep following. At half the limit, no new work starts.
* A table that can no longer be published is withdrawn, unless the event trigger of :mod:`replication` has done so.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Sequence

import psycopg
from psycopg import sql

from pgherd_instance.jobs.transfer import replication
from pgherd_instance.jobs.transfer.sides import Database, Link, first_line
from pgherd_instance.replication import publishable

logger = logging.getLogger(__name__)

INTERVAL = 2.0
EXCEEDED, COPY_EXCEEDED = "exceeded", "copy exceeded"
"""Keys of the state, for the main slot and for that of a table's copy. The value is the limit that was exceeded."""
PUBLISHED = "SELECT prrelid FROM pg_publication_rel r JOIN pg_publication p ON p.oid = r.prpubid WHERE pubname = %s"


class Guard:
    """Watches the databases from :meth:`watch` until :meth:`stop`. ``limit`` is in bytes."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._databases: Sequence[Database] = ()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="guard", daemon=True)
        self._thread.start()

    def watch(self, databases: Sequence[Database]) -> None:
        self._databases = databases

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()

    def _run(self) -> None:
        own: dict[str, Database] = {}
        while not self._stopped.wait(INTERVAL):
            for watched in self._databases:
                database = own.setdefault(str(watched), Database(watched.server, watched.name))
                try:
                    protect(database, self._limit)
                except psycopg.Error as error:
                    logger.warning("cannot watch %s: %s", database, first_line(error))
                    database.close()
        for database in own.values():
            database.close()


def backlog(link: Link) -> int:
    """Return the bytes of retained WAL that waiting can free: the lag, or that of the oldest copy of a table."""
    retained = replication.slots(link.source).retained()
    copies = (size for slot, size in retained.items() if replication.is_of_copy(slot))
    return max([replication.lag(link), *copies])


def protect(source: Database, limit: int) -> None:
    if not source.has_state():
        return
    slots = replication.slots(source)
    for slot, retained in slots.retained().items():
        if retained > limit:
            is_of_copy = replication.is_of_copy(slot)
            try:
                source.put(COPY_EXCEEDED if is_of_copy else EXCEEDED, str(limit))
            finally:  # a full disk may refuse the record
                (replication.named_slot(source, slot) if is_of_copy else slots).drop()
    published = [oid for (oid,) in source.run(PUBLISHED, source.server.name).fetchall()]
    for problem in publishable.problems(source.session, published):
        source.run("ALTER PUBLICATION {name} DROP TABLE ONLY {table}", table=sql.Identifier(*problem.parts))
