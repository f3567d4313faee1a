"""Connection strings for applications that connect without a pooler and must survive a failover.

Pods have no stable address, so the hosts are the two Services. Labels follow a failover with a delay. Meanwhile either
Service can lead to a server of either role, so the driver checks the role and tries the other Service.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum
from urllib.parse import quote, urlencode

PORT = 5432
CONNECT_TIMEOUT = 5
"""Seconds for each host."""
KEEPALIVES = {"keepalives_idle": 5, "keepalives_interval": 5, "keepalives_count": 3, "tcp_user_timeout": 20_000}
"""libpq gives up after 20 s without a sign of the server's machine. Long statements are not affected."""
SOCKET_TIMEOUT = 60
"""Seconds that JDBC waits for an answer. It cannot set keepalive times, so this also limits statements."""


class Server(Enum):
    """The server that a client needs, as ``target_session_attrs`` of libpq and ``targetServerType`` of JDBC."""

    WRITABLE = ("read-write", "primary")
    PREFERABLY_REPLICA = ("prefer-standby", "preferSecondary")
    ANY = ("any", "any")


def failover_strings(hosts: Sequence[str], server: Server, database: str, role: str) -> Mapping[str, str]:
    """Return connection strings by label. They never contain a password."""
    attributes, server_type = server.value
    places = ",".join(f"[{host}]:{PORT}" if ":" in host else f"{host}:{PORT}" for host in hosts)
    path = f"{places}/{quote(database, safe='')}"
    uri = f"postgresql://{quote(role, safe='')}@{path}"
    # pgx sends the keepalive options to the server, which rejects them. Go enables keepalives by itself.
    common = {"sslmode": "require", "target_session_attrs": attributes, "connect_timeout": CONNECT_TIMEOUT}
    keywords = {"host": ",".join(hosts), "port": PORT, "dbname": database, "user": role, **common, **KEEPALIVES}
    jdbc = {
        "user": role,
        "sslmode": "require",
        "targetServerType": server_type,
        "hostRecheckSeconds": 0,  # the role behind a Service changes, so it must not be cached
        "connectTimeout": CONNECT_TIMEOUT,
        "socketTimeout": SOCKET_TIMEOUT,
        "tcpKeepAlive": "true",
    }
    return {
        "failover URI": f"{uri}?{urlencode(common | KEEPALIVES)}",
        "failover keywords": " ".join(f"{key}={_quoted(str(value))}" for key, value in keywords.items()),
        "failover JDBC": f"jdbc:postgresql://{path}?{urlencode(jdbc, quote_via=quote)}",
        "failover pgx": f"{uri}?{urlencode(common)}",
    }


def _quoted(value: str) -> str:
    if value and not any(character.isspace() or character in "'\\" for character in value):
        return value
    return "'{}'".format(value.replace("\\", "\\\\").replace("'", "\\'"))
