"""Renews the server connections when the result of a login changes.

PostgreSQL checks ``CONNECT`` and applies a role's settings only at the login. A pooled connection would pass the
earlier result on to new clients. PgBouncer also gives each client the time zone and date style of its pool's first
connection. ``RECONNECT`` ends both, and lets each client finish.
"""

from __future__ import annotations

import math
import time

from pgherd_pooler.configuration import LONGEST_WAIT
from pgherd_pooler.pgbouncer import PgBouncer
from pgherd_pooler.session import Session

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

    def compare(self, session: Session) -> None:
        """Renew the connections if anything has changed since the last call. Raises OSError."""
        version = session.value(_VERSION)
        if self._version not in ("", version):
            self._renew()
        self._version, self._compared_at = version, time.monotonic()

    def rest(self) -> None:
        """Forget the earlier logins of an unused pod. Until then, they let clients log in during a failover."""
        if time.monotonic() > self._compared_at + LONGEST_WAIT:
            self._renew()
            self._version, self._compared_at = "", math.inf

    def _renew(self) -> None:
        self._pgbouncer.renew_server_connections()
