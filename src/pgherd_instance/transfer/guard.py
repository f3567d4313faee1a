"""Protects the publishing server, in a thread of its own, because the other steps can block for hours.

* If the slots retain more WAL than the limit, they are dropped. Only that frees the disk; a pause alone would fill it.
* If a published table loses its replica identity, it is withdrawn, because PostgreSQL rejects its updates.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Sequence

import psycopg
from psycopg import sql

from pgherd_instance.transfer import replication
from pgherd_instance.transfer.sides import Database, first_line

logger = logging.getLogger(__name__)

INTERVAL = 2.0
EXCEEDED = "exceeded"
"""Key of the state. Its value is the limit that was exceeded."""
WITHOUT_IDENTITY = """
SELECT n.nspname, c.relname FROM pg_publication_tables p JOIN pg_namespace n ON n.nspname = p.schemaname
JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename
WHERE p.pubname = %s AND c.relreplident <> 'f' AND NOT EXISTS (
  SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
  AND (c.relreplident = 'd' AND indisprimary OR c.relreplident = 'i' AND indisreplident))
"""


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


def protect(source: Database, limit: int) -> None:
    if not source.has_state():
        return
    if any((retained or 0) > limit for _, _, retained in replication.slots(source)):
        try:
            source.put(EXCEEDED, str(limit))
        finally:  # a full disk may refuse the record
            replication.drop_slots(source)
    for row in source.run(WITHOUT_IDENTITY, source.server.name).fetchall():
        source.run("ALTER PUBLICATION {name} DROP TABLE ONLY {table}", table=sql.Identifier(*row))
