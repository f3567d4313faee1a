"""PgBouncer's configuration file, from the environment (spec instance 4).

Invariant: a variable cannot inject other settings. Connection string values and SQL names are quoted. A value that
cannot be quoted is rejected, with the variable's name, before PgBouncer reads it.

In a pod without a mount namespace, paths are resolved below ``PGHERD_POD_ROOT``, as in a database pod.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from pgherd_pooler import resolver

CLIENT_TLS = ("require", "prefer", "allow", "disable", "verify-ca", "verify-full")
EXTRA = "CONNECTION_POOLER_EXTRA_"
LONGEST_WAIT = 120
"""Seconds after which a waiting client gets the error ``query_wait_timeout``."""
RESET = (
    "RESET ALL",
    "SET LOCAL exit_on_error = on",
    "CLOSE ALL",
    "RESET SESSION AUTHORIZATION",
    "RESET ROLE",
    "DEALLOCATE ALL",
    "UNLISTEN *",
    "SELECT pg_catalog.pg_advisory_unlock_all()",
    "DISCARD TEMP",
    "DISCARD SEQUENCES",
)
"""Ends a client's session state. PgBouncer notices ``DEALLOCATE ALL``, and prepares the drivers' statements again.

``DISCARD ALL`` would run under the client's own timeouts, and PgBouncer reuses a connection whose reset has failed. So
the timeouts go first, and an error after that closes the connection.
"""


class SettingError(Exception):
    """A variable is invalid. The message names it and the fix."""


@dataclass(frozen=True)
class Files:
    """This pod's private directory and PgBouncer's input files.

    ``ca`` is '' without client certificates. ``resolv_conf`` is '' if PgBouncer looks up the server by itself.
    """

    directory: Path
    user_list: str
    certificate: str
    key: str
    ca: str
    resolv_conf: str = ""

    def socket(self, process: int) -> str:
        """Return the socket of a process, counted from 1. An abstract socket avoids the limit on path length."""
        return f"@{self.directory.name}-{process}"

    def watched(self) -> list[Path]:
        return [Path(name) for name in (self.certificate, self.key, self.ca, self.user_list) if name]


def real(environment: Mapping[str, str], path: str) -> str:
    """Resolve a container path on this machine. An empty path stays empty."""
    root = environment.get("PGHERD_POD_ROOT", "")
    return f"{root}{path}" if path else ""


def text(environment: Mapping[str, str], name: str, default: str = "") -> str:
    value = environment.get(name) or default
    if any(character in value for character in "\n\r\0"):
        raise SettingError(f"{name}: has a line break, which PgBouncer cannot read; remove it")
    return value


def required(environment: Mapping[str, str], name: str) -> str:
    value = text(environment, name)
    if not value:
        raise SettingError(f"{name}: is not set; the operator sets it in every pooler pod")
    return value


def number(environment: Mapping[str, str], name: str, default: int) -> int:
    value = text(environment, name, str(default))
    if not re.fullmatch(r"\d{1,9}", value):
        raise SettingError(f"{name}: {value} is not a whole number of 0 or more")
    return int(value)


def one_of(environment: Mapping[str, str], name: str, *allowed: str) -> str:
    """Return the variable's value, which must be in ``allowed``. The first one is the default."""
    value = text(environment, name, allowed[0])
    if value not in allowed:
        raise SettingError(f"{name}: {value} is not one of {', '.join(allowed)}")
    return value


def flag(environment: Mapping[str, str], name: str, *, default: bool) -> bool:
    return one_of(environment, name, str(default).lower(), str(not default).lower()) == "true"


def processes(environment: Mapping[str, str]) -> int:
    return max(1, number(environment, "CONNECTION_POOLER_PROCESSES", whole_cpus(environment)))


def whole_cpus(environment: Mapping[str, str], groups: Path = Path("/sys/fs/cgroup")) -> int:
    """Return the container's CPU limit in whole CPUs, since each PgBouncer process uses one.

    Returns 1 if there is no limit or the pod has no cgroup of its own.
    """
    if environment.get("PGHERD_POD_ROOT"):
        return 1
    for files in (("cpu.max",), ("cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us")):
        try:
            quota, period = " ".join((groups / file).read_text() for file in files).split()
        except (OSError, ValueError):
            continue
        return max(1, int(quota) // int(period)) if quota.isdigit() else 1
    return 1


def pool_mode(environment: Mapping[str, str]) -> str:
    return one_of(environment, "CONNECTION_POOLER_MODE", "transaction", "session", "statement")


def keeps_sessions(environment: Mapping[str, str]) -> bool:
    """True if each client has one server connection until it disconnects."""
    return pool_mode(environment) == "session"


def configuration(environment: Mapping[str, str], files: Files, process: int) -> str:
    """Return ``pgbouncer.ini`` of one process, counted from 1."""
    lines = [f"[{name}]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items())
             for name, settings in sections(environment, files, process)]  # fmt: skip
    return "\n".join(lines)


def sections(environment: Mapping[str, str], files: Files, process: int) -> Iterator[tuple[str, Mapping[str, object]]]:
    host = required(environment, "PGHOST")
    parts = {
        "host": resolver.NAME if files.resolv_conf else host,
        "port": text(environment, "PGPORT", "5432"),
        "auth_user": required(environment, "PGUSER"),
    }
    server = " ".join(f"{key}='{value.replace(chr(39), chr(39) * 2)}'" for key, value in parts.items())
    yield "databases", {"*": server, "postgres": server}
    together = processes(environment)
    if together > 1:
        port = number(environment, "CONNECTION_POOLER_PORT", 5432)
        yield "peers", {str(number): f"host={files.socket(number)} port={port}" for number in range(1, together + 1)}
    yield (
        "pgbouncer",
        {**settings(environment, files, together), **waiting(files), **tls(environment, files), **extra(environment)}
        | {"unix_socket_dir": files.socket(process)}
        | ({"so_reuseport": 1, "peer_id": process} if together > 1 else {}),
    )


def settings(environment: Mapping[str, str], files: Files, together: int) -> dict[str, object]:
    schema = text(environment, "PGSCHEMA", "pooler").replace('"', '""')
    size = number(environment, "CONNECTION_POOLER_DEFAULT_SIZE", 20)
    reserve = number(environment, "CONNECTION_POOLER_RESERVE_SIZE", 0)
    connections = number(environment, "CONNECTION_POOLER_MAX_DB_CONN", 0)
    return {
        "pool_mode": pool_mode(environment),
        "server_reset_query": "; ".join(RESET),
        "server_reset_query_always": 1,
        "listen_addr": text(environment, "PGHERD_LISTEN_ADDRESS", "*"),
        "listen_port": number(environment, "CONNECTION_POOLER_PORT", 5432),
        "admin_users": required(environment, "PGUSER"),
        "stats_users": text(environment, "INFRASTRUCTURE_ROLES"),
        # md5 also accepts SCRAM secrets.
        "auth_type": "md5",
        "auth_file": files.user_list,
        # Also for the console, where a role that is newer than the user list could not log in otherwise.
        "auth_user": required(environment, "PGUSER"),
        "auth_dbname": "postgres",
        # For an unknown login, the function returns a row of nulls, which PgBouncer calls a "bouncer config error".
        "auth_query": f'SELECT * FROM "{schema}".user_lookup($1) WHERE uname IS NOT NULL',  # noqa: S608 - it is quoted
        "logfile": "",
        "pidfile": "",
        "log_connections": 0,
        "log_disconnections": 0,
        "max_prepared_statements": 200,
        # Limits per process. They must not round down to 0, which means no limit or no pool.
        "default_pool_size": max(1, size // together),
        "reserve_pool_size": reserve // together,
        "max_client_conn": max(1, number(environment, "CONNECTION_POOLER_MAX_CLIENT_CONN", 10000) // together),
        "max_db_connections": connections and max(1, connections // together),
        # A session keeps its connection anyway, and a parallel pg_dump is idle in its transaction for hours.
        "idle_transaction_timeout": 0 if keeps_sessions(environment) else 600,
        "server_login_retry": 1,
        "server_lifetime": 3600,
        # If the server's node vanishes, a query fails after five idle seconds and three probes. Unacknowledged data
        # times out after the same period, given in milliseconds.
        "tcp_keepalive": 1,
        "tcp_keepidle": 5,
        "tcp_keepintvl": 2,
        "tcp_keepcnt": 3,
        "tcp_user_timeout": 11000,
        "ignore_startup_parameters": "extra_float_digits,options",
    }


def waiting(files: Files) -> dict[str, object]:
    """Return the settings with which clients wait for the server (:mod:`pgherd_pooler.resolver`)."""
    if not files.resolv_conf:
        return {}
    return {
        "resolv_conf": files.resolv_conf,
        "dns_max_ttl": 0,
        "dns_nxdomain_ttl": 0,
        # This includes the lookup, and an expired attempt counts as a failed login.
        "server_connect_timeout": 3600,
        "query_wait_timeout": LONGEST_WAIT,
        "client_login_timeout": LONGEST_WAIT,
    }


def tls(environment: Mapping[str, str], files: Files) -> dict[str, object]:
    """Return the TLS settings. Both sides require TLS by default. The server is verified if a CA is configured."""
    authority = real(environment, text(environment, "CONNECTION_POOLER_SERVER_CA_FILE"))
    return {
        "server_tls_sslmode": "verify-ca" if authority else "require",
        "server_tls_protocols": "secure",
        "server_tls_ca_file": authority or files.certificate,
        "client_tls_sslmode": one_of(environment, "CONNECTION_POOLER_CLIENT_TLS_MODE", *CLIENT_TLS),
        "client_tls_cert_file": files.certificate,
        "client_tls_key_file": files.key,
        **({"client_tls_ca_file": files.ca} if files.ca else {}),
    }


def extra(environment: Mapping[str, str]) -> dict[str, object]:
    """Return the settings from ``CONNECTION_POOLER_EXTRA_<NAME>``. PgBouncer itself rejects unknown ones."""
    names = [name for name in environment if name.startswith(EXTRA)]
    for name in names:
        if not re.fullmatch(r"[A-Z][A-Z0-9_]*", name.removeprefix(EXTRA)):
            raise SettingError(f"{name}: {EXTRA} must be followed by a PgBouncer setting in capital letters")
    return {name.removeprefix(EXTRA).lower(): text(environment, name) for name in sorted(names)}
