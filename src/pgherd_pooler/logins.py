"""Renews the server connections when the result of a login changes.

PostgreSQL checks ``CONNECT`` and applies a role's settings only at the login. A pooled connection would pass the
earlier result on to new clients. PgBouncer also gives each client the time zone and date style of its pool's first
connection. ``RECONNECT`` ends both, and lets each client finish.

It also aborts a server login that is under way. PgBouncer counts that as a failure, and rejects that pool's
clients for a second. So a renewal waits for a moment without a login.
"""

from __future__ import annotations

import math
import time

from pgherd_pooler import console
from pgherd_pooler.configuration import LONGEST_WAIT
from pgherd_pooler.pgbouncer import PgBouncer
from pgherd_pooler.session import Session

LONGEST_DELAY = 10.0
"""Seconds for which a renewal waits. A revoked privilege must also end in a pod whose logins never do."""
_VERSION = """
SELECT pg_catalog.concat_ws(' ', count(*), sum(xmin::text::bigint), pg_catalog.current_setting('TimeZone'),
    pg_catalog.current_setting('DateStyle'), pg_catalog.current_setting('IntervalStyle'))
FROM (
    SELECT xmin FROM pg_catalog.pg_db_role_setting UNION ALL SELECT xmin FROM pg_catalog.pg_auth_members
    UNION ALL SELECT xmin FROM pg_catalog.pg_database
) AS rows (xmin)"""


class Logins:
    """Follows the settings, memberships and database privileges for one pod."""

    def __init__(self, pgbouncer: PgBouncer) -> None:
        self._pgbouncer = pgbouncer
        self._version = ""
        self._compared_at = math.inf
        self._due: dict[str, float] = {}
        """The socket of each process that awaits its renewal → the latest time for it."""

    def compare(self, session: Session) -> None:
        """Renew the connections if anything has changed since the last call. Raises OSError."""
        version = session.value(_VERSION)
        if self._version not in ("", version):
            self._request_renewal()
        self._version, self._compared_at = version, time.monotonic()
        self._renew()

    def rest(self) -> None:
        """Forget the earlier logins of an unused pod. Until then, they let clients log in during a failover."""
        if time.monotonic() > self._compared_at + LONGEST_WAIT:
            self._request_renewal()
            self._version, self._compared_at = "", math.inf
        self._renew()

    def _request_renewal(self) -> None:
        self._due = dict.fromkeys(self._pgbouncer.sockets, time.monotonic() + LONGEST_DELAY) | self._due

    def _renew(self) -> None:
        for socket, latest in list(self._due.items()):
            (pools,) = console.show(socket, self._pgbouncer.port, "POOLS")
            if all(pool["sv_login"] == "0" for pool in pools) or time.monotonic() > latest:
                console.run(socket, self._pgbouncer.port, "RECONNECT")
                del self._due[socket]
