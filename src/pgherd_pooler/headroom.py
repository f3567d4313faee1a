"""Closes idle server connections before they take the last ones that the server, a role or a database allows.

PgBouncer sizes each pool alone, and knows nothing of other pods or of direct clients. The server counts them all, so
each pod asks it while it has server connections, and shortens ``server_idle_timeout`` as a limit comes near.

Invariants:

* No transaction is ended, and no pool is made smaller. PgBouncer itself closes the connections, so it cannot hand one
  to a client at that instant. ``pg_terminate_backend`` could not promise that, and ``RECONNECT`` aborts logins.
* If the server's counts cannot be read, its limit counts as nearly reached. A full server refuses our login too.

The timeout applies to all pools of the pod. So the limit of a role or database counts only while it has idle
connections here.
"""

from __future__ import annotations

import json
import math
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NoReturn

from pgherd_pooler.console import Row
from pgherd_pooler.logins import Logins
from pgherd_pooler.pgbouncer import PgBouncer
from pgherd_pooler.session import Session

HALF_FULL, NEARLY_FULL = 5.0, 0.3
"""Seconds for which a connection may stay idle."""
MARGIN = 25
"""Free connections at which a limit is nearly reached. A limit below 100 has a quarter of it instead."""
USUAL_INTERVAL, SHORT_INTERVAL, AFTER_FAILURE = 1.0, 0.25, 5.0
"""Seconds between two counts: with enough room, near a limit, and after the server has not answered."""
SHORTEST_INTERVAL = 0.1
"""Seconds between two counts while PgBouncer opens connections."""
CLEARED_WITHIN = 1.0
"""Seconds in which all pods notice a nearly full server, and close their idle connections."""
SERVER, ROLE, DATABASE = "server", "role", "database"

# A role without privileges cannot tell clients from parallel workers, so the counts can be too high.
_COUNTS = f"""
WITH used AS (SELECT datid, usesysid FROM pg_catalog.pg_stat_get_activity(NULL) WHERE datid > 0 AND usesysid > 0)
SELECT pg_catalog.jsonb_agg(pg_catalog.jsonb_build_array(kind, name, used, allowed)) FROM (
    SELECT '{SERVER}', '', count(*), current_setting('max_connections')::int
        - current_setting('superuser_reserved_connections')::int
        - coalesce(current_setting('reserved_connections', true)::int, 0) FROM used
    UNION ALL SELECT '{ROLE}', rolname::text, count(*), rolconnlimit FROM used
        JOIN pg_catalog.pg_roles ON oid = usesysid WHERE rolconnlimit >= 0 GROUP BY 2, 4
    UNION ALL SELECT '{DATABASE}', datname::text, count(*), datconnlimit FROM used
        JOIN pg_catalog.pg_database ON oid = datid WHERE datconnlimit >= 0 GROUP BY 2, 4
) AS limits (kind, name, used, allowed)"""  # noqa: S608 - only constants
# DROP DATABASE, a new name and a copy hold one of these locks while they wait five seconds for the other sessions.
_AWAITED = """
SELECT coalesce(pg_catalog.jsonb_agg(datname), '[]') FROM pg_catalog.pg_lock_status()
JOIN pg_catalog.pg_database ON oid = objid
WHERE classid = 'pg_catalog.pg_database'::regclass AND mode IN ('AccessExclusiveLock', 'ShareLock')"""


@dataclass(frozen=True)
class Limit:
    """The connections of the server, of a role or of a database, from all clients."""

    kind: str
    name: str
    used: int
    allowed: int

    @property
    def idle_timeout(self) -> float:
        """Seconds for which a connection that counts towards it may stay idle; infinite if there is enough room."""
        free = self.allowed - self.used
        if free <= min(MARGIN, math.ceil(self.allowed / 4)):
            return NEARLY_FULL
        return HALF_FULL if free <= self.allowed / 2 else math.inf

    def __str__(self) -> str:
        subject = "the server" if self.kind == SERVER else f"{self.kind} {json.dumps(self.name)}"
        return f"{subject} has {self.used} of {self.allowed} connections"


@dataclass(frozen=True)
class Need:
    """The longest idle time that is acceptable, and the reason for the log."""

    idle_timeout: float = math.inf
    reason: str = ""


_UNKNOWN = Need(NEARLY_FULL, "the server's connections cannot be counted")


class Headroom:
    """Watches the server for one pod. Its session also serves :class:`Logins`, which would need a connection too."""

    def __init__(self, pgbouncer: PgBouncer) -> None:
        self._pgbouncer = pgbouncer
        self._session = Session(pgbouncer.server)
        self._logins = Logins(pgbouncer)
        self._need = Need()
        self._next_login = 0.0
        self._logged_at: dict[float, float] = {}
        self._grows = threading.Event()
        self._has_room = threading.Event()
        self._has_room.set()
        self._cleared_at = 0.0

    def before_connection(self) -> None:
        """Announce a new server connection. If the server has just become nearly full, wait for the idle ones to go."""
        self._grows.set()
        self._has_room.wait(max(0.0, self._cleared_at - time.monotonic()))

    def run(self) -> NoReturn:
        while True:
            time.sleep(SHORTEST_INTERVAL)
            self._grows.wait((SHORT_INTERVAL if self._need.reason else USUAL_INTERVAL) - SHORTEST_INTERVAL)
            self._grows.clear()
            try:
                self._apply(self._greatest_need(list(self._pgbouncer.rows("POOLS"))))
            except OSError:
                continue  # PgBouncer is starting or suspended

    def _greatest_need(self, pools: Sequence[Row]) -> Need:
        if not any(_total(pool, "sv_active", "sv_idle", "sv_used") for pool in pools):
            self._session.close()
            self._next_login = 0.0
            self._has_room.set()
            self._logins.rest()
            return Need()
        if time.monotonic() < self._next_login:
            return _UNKNOWN
        try:
            self._logins.compare(self._session)
            return min(self._needs(pools), key=lambda need: need.idle_timeout, default=Need())
        except (OSError, ValueError):
            self._next_login = time.monotonic() + AFTER_FAILURE
            return _UNKNOWN

    def _needs(self, pools: Sequence[Row]) -> Iterator[Need]:
        idle = [pool for pool in pools if _total(pool, "sv_idle", "sv_used")]
        databases = {pool["database"] for pool in idle}
        concerned = {SERVER: {""}, ROLE: {pool["user"] for pool in idle}, DATABASE: databases}
        for limit in (Limit(*row) for row in json.loads(self._session.value(_COUNTS))):
            if limit.kind == SERVER:
                self._note_server(limit)
            if limit.name in concerned[limit.kind] and limit.idle_timeout < math.inf:
                yield Need(limit.idle_timeout, str(limit))
        # Reading the locks briefly stops their table, and a database with clients is rightly in use.
        unused = databases - {pool["database"] for pool in pools if _total(pool, "cl_active", "cl_waiting")}
        if unused := unused - {"postgres"}:
            for name in unused.intersection(json.loads(self._session.value(_AWAITED))):
                yield Need(NEARLY_FULL, f"a statement waits for the sessions of database {json.dumps(name)} to end")

    def _note_server(self, limit: Limit) -> None:
        if limit.idle_timeout != NEARLY_FULL:
            self._has_room.set()
        elif self._has_room.is_set():
            self._cleared_at = time.monotonic() + CLEARED_WITHIN
            self._has_room.clear()

    def _apply(self, need: Need) -> None:
        # In each round, because a reload of the configuration undoes it.
        if need.reason or self._need.reason:
            self._pgbouncer.limit_idle_time(need.idle_timeout)
        is_new = need.idle_timeout < self._need.idle_timeout
        self._need = need
        if is_new and time.monotonic() > self._logged_at.get(need.idle_timeout, -math.inf) + 60:
            self._logged_at[need.idle_timeout] = time.monotonic()
            sys.stderr.write(f"pooler: closing connections after {need.idle_timeout:g} s idle, because {need.reason}\n")


def _total(pool: Row, *columns: str) -> int:
    return sum(int(pool[column]) for column in columns)
