"""Resets the passwords of the superuser and the replication role on a new primary.

Invariant: after a promotion, both roles have this pod's passwords. Patroni sets them only at the end of the bootstrap,
so an interrupted bootstrap leaves no replication role. If a cluster is deleted and recreated on kept volumes, its data
has the old passwords: no replica can connect, and the operator cannot log in to fix that. The pod can, because
``pg_hba.conf`` trusts its local socket.

A matching password is left alone, so a normal promotion writes nothing.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable

from psycopg import sql

from pgherd_instance.config.environment import Role
from pgherd_instance.postgres import sessions
from pgjobs import scram

logger = logging.getLogger(__name__)

SETTINGS = (
    "SET synchronous_commit = 'local'; SET search_path = pg_catalog; SET default_transaction_read_only = off;"
    "SET log_statement = 'none'; SET log_min_duration_statement = -1; SET log_min_error_statement = 'panic'"
)


def keep(conninfo: str, roles: Iterable[Role]) -> None:
    """Set passwords that differ. Only the replication role can be missing; it is created. Raises psycopg.Error."""
    with sessions.connect(conninfo) as server:
        server.execute(SETTINGS)
        for role in roles:
            row = server.execute("SELECT rolpassword FROM pg_catalog.pg_authid WHERE rolname = %s", (role.name,))
            found = row.fetchone()
            if found is None:
                server.execute(sql.SQL("CREATE ROLE {} LOGIN REPLICATION").format(sql.Identifier(role.name)))
            elif scram.matches(str(found[0] or ""), role.name, role.password):
                continue
            verifier = server.pgconn.encrypt_password(role.password.encode(), role.name.encode()).decode()
            server.execute(
                sql.SQL("ALTER ROLE {} PASSWORD {}").format(sql.Identifier(role.name), sql.Literal(verifier))
            )
            logger.warning("reset the password of role %s to the one in this pod's environment", role.name)
