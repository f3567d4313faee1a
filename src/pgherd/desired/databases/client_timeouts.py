"""URI parameters with which a driver gives up a server whose machine is silent.

Such a machine sends no reset, so only the client can end the connection. No parameter suits all drivers: pgx and
asyncpg send the ones that they do not know to the server, which rejects them.
"""

LIBPQ = "keepalives_idle=4&keepalives_interval=1&keepalives_count=4&tcp_user_timeout=8000"
"""libpq waits 8 s for a sign of the machine, also while it connects. Long statements are not affected.

``connect_timeout`` is left out, because it would also end a login that waits in the pooler for a new primary.
"""
JDBC = "connectTimeout=5&socketTimeout=10&tcpKeepAlive=true"
"""JDBC cannot set the times of TCP, so it limits the wait for each answer. This also limits statements.

The error comes after twice that time, because closing TLS waits as long again.
"""
RECOMMENDED_LIBPQ = "keepalives_idle=3&keepalives_interval=1&keepalives_count=4&tcp_user_timeout=7000"
"""The same as :data:`LIBPQ` with 7 s. An attempt then begins just after a lock of 20 s has expired."""
NODE_PG = "query_timeout=10000"
"""This limits statements. The timeout for connecting cannot be part of a URI."""
ASYNCPG = "command_timeout=10"
"""This limits statements. The timeout for connecting must be a number, and SQLAlchemy passes text."""
PGX = "connect_timeout=5"
"""Only the caller's context can limit a statement."""
