"""Configures PgBouncer from the environment and supervises it (spec instance 4).

Invariant: a variable cannot inject other settings. Connection string values and SQL names are quoted. A value that
cannot be quoted is rejected, with the variable's name, before PgBouncer starts.

* The configuration goes to the first writable directory, because the root file system may be read-only and the user
  arbitrary. The last resort is ``/dev/shm``, which every container has.
* A changed certificate or user list is reloaded (SIGHUP) without affecting clients.
* PgBouncer starts once the server answers, so a new pod gets no clients that it cannot serve. It starts anyway after
  :data:`SERVER_TIMEOUT`.
* SIGTERM waits until Services have dropped this pod, lets transactions finish, and closes all connections (PgBouncer's
  SIGINT). The pod's grace period is the limit. A second SIGTERM stops it at once.
* A server that vanishes silently is detected within about eleven seconds.
* The ``CONNECTION_POOLER_PROCESSES`` share one port and forward cancel requests to each other.
* The operator can pause clients during a switchover (:mod:`pgherd_pooler.gate`).

In a pod without a mount namespace, paths are resolved below ``PGHERD_POD_ROOT``, as in a database pod.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from pgherd_pooler import gate, metrics
from pgherd_pooler.queue import QueueReporter

PROGRAM = "/usr/sbin/pgbouncer"
DIRECTORIES = ("/run/pgbouncer", "/tmp", "/dev/shm")
USER_LIST = "/etc/pgbouncer/userlist.txt"
CLIENT_TLS = ("require", "prefer", "allow", "disable", "verify-ca", "verify-full")
EXTRA = "CONNECTION_POOLER_EXTRA_"
SERVER_TIMEOUT = 20
"""Seconds to wait for the server before accepting clients. ``CONNECTION_POOLER_PATIENCE`` overrides it."""
SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)
STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
FILE_CHECK_INTERVAL = 10.0
STOP_DELAY, LOCAL_STOP_DELAY = 3.0, 0.2
"""Seconds until Services stop routing to this pod: on Kubernetes, and under localkube."""


class SettingError(Exception):
    """A variable is invalid. The message names it and the fix."""


@dataclass(frozen=True)
class Files:
    """This pod's private directory and PgBouncer's input files. ``ca`` is '' without client certificates."""

    directory: Path
    user_list: str
    certificate: str
    key: str
    ca: str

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


def configuration(environment: Mapping[str, str], files: Files, process: int) -> str:
    """Return ``pgbouncer.ini`` of one process, counted from 1."""
    lines = [f"[{name}]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items())
             for name, settings in sections(environment, files, process)]  # fmt: skip
    return "\n".join(lines)


def sections(environment: Mapping[str, str], files: Files, process: int) -> Iterator[tuple[str, Mapping[str, object]]]:
    parts = {
        "host": required(environment, "PGHOST"),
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
        {**settings(environment, files, together), **tls(environment, files), **extra(environment)}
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
        "listen_addr": text(environment, "PGHERD_LISTEN_ADDRESS", "*"),
        "listen_port": number(environment, "CONNECTION_POOLER_PORT", 5432),
        "admin_users": required(environment, "PGUSER"),
        "stats_users": text(environment, "INFRASTRUCTURE_ROLES"),
        # md5 also accepts SCRAM secrets.
        "auth_type": "md5",
        "auth_file": files.user_list,
        "auth_dbname": "postgres",
        "auth_query": f'SELECT * FROM "{schema}".user_lookup($1)',  # noqa: S608 - it is quoted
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
        "idle_transaction_timeout": 600,
        "server_login_retry": 1,
        # If the server's node vanishes, a query fails after five idle seconds and three probes. Unacknowledged data
        # times out after the same period, given in milliseconds.
        "tcp_keepalive": 1,
        "tcp_keepidle": 5,
        "tcp_keepintvl": 2,
        "tcp_keepcnt": 3,
        "tcp_user_timeout": 11000,
        "ignore_startup_parameters": "extra_float_digits,options",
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


def private_directory(environment: Mapping[str, str]) -> Path:
    for directory in DIRECTORIES:
        if os.access(place := real(environment, directory), os.W_OK):
            return Path(tempfile.mkdtemp(prefix="pgbouncer-", dir=place))
    raise SettingError(f"none of {', '.join(DIRECTORIES)} can be written; mount an emptyDir at one of them")


def certificates(environment: Mapping[str, str], directory: Path) -> Files:
    """Return the cluster's certificate, or create a self-signed one so that connections are at least encrypted."""
    user_list = real(environment, USER_LIST)
    certificate = real(environment, text(environment, "CONNECTION_POOLER_CLIENT_TLS_CRT"))
    if certificate:
        key = real(environment, required(environment, "CONNECTION_POOLER_CLIENT_TLS_KEY"))
        authority = real(environment, text(environment, "CONNECTION_POOLER_CLIENT_CA_FILE"))
        return Files(directory, user_list, certificate, key, authority)
    files = Files(directory, user_list, str(directory / "pgbouncer.crt"), str(directory / "pgbouncer.key"), "")
    pair = ("-keyout", files.key, "-out", files.certificate, "-subj", "/CN=spilo.dummy.org", "-days", "3650")
    kind = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
    subprocess.run(("openssl", "req", "-x509", *kind, *pair), check=True, capture_output=True)
    return files


def start(environment: Mapping[str, str], files: Files) -> list[subprocess.Popen[bytes]]:
    started = []
    for process in range(1, processes(environment) + 1):
        file = files.directory / f"{process}.ini"
        file.write_text(configuration(environment, files, process))
        unblocked = lambda: signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)  # noqa: E731
        command = (real(environment, PROGRAM), str(file))
        started.append(subprocess.Popen(command, preexec_fn=unblocked))
    return started


def consoles(environment: Mapping[str, str], files: Files) -> tuple[list[str], str]:
    """Return the sockets of all processes, and their port."""
    sockets = [files.socket(process) for process in range(1, processes(environment) + 1)]
    return sockets, text(environment, "CONNECTION_POOLER_PORT", "5432")


def listen_host(environment: Mapping[str, str]) -> str:
    """Return the address for our own servers, or '' for all."""
    return text(environment, "PGHERD_LISTEN_ADDRESS").strip("*")


def start_reporting(environment: Mapping[str, str], files: Files) -> None:
    """Serve metrics, and report waiting clients to the server."""
    sockets, port = consoles(environment, files)
    threading.Thread(target=QueueReporter(sockets, port, environment).run, name="queue", daemon=True).start()
    gate_port = number(environment, "CONNECTION_POOLER_GATE_PORT", 0)
    address = (listen_host(environment), gate_port + metrics.AFTER_GATE if gate_port else metrics.PORT)
    try:
        metrics.serve(sockets, port, address)
    except OSError as error:
        sys.stderr.write(f"pooler: cannot serve metrics: port {address[1]}: {error}\n")


def open_gate(environment: Mapping[str, str], files: Files) -> None:
    """Start the gate if the pool mode allows pausing. Without it, a switchover disconnects clients."""
    password = environment.get("PGPASSWORD", "")
    if not password or pool_mode(environment) == "session":
        return
    address = (listen_host(environment), number(environment, "CONNECTION_POOLER_GATE_PORT", gate.PORT))
    try:
        gate.serve(gate.Gate(*consoles(environment, files), environment), address, password)
    except OSError as error:
        sys.stderr.write(f"pooler: cannot pause clients during a switchover: port {address[1]}: {error}\n")


def await_server(environment: Mapping[str, str]) -> bool:
    """Wait until the server answers or the timeout expires. Return False after a stop signal."""
    deadline = time.monotonic() + number(environment, "CONNECTION_POOLER_PATIENCE", SERVER_TIMEOUT)
    while time.monotonic() < deadline and not gate.answers(environment):
        if signal.sigtimedwait(STOP_SIGNALS, 0.5):
            return False
    return True


def supervise(children: list[subprocess.Popen[bytes]], files: Files, stop_delay: float) -> int:
    """Wait for all processes, and return the exit status of the first one that exited.

    If one exits, the others are stopped, so that the node restarts the container. After a stop signal they keep serving
    for ``stop_delay`` seconds.
    """
    seen, stopping, status = versions(files), False, None
    while True:
        came = signal.sigtimedwait(SIGNALS, FILE_CHECK_INTERVAL)
        number = came.si_signo if came else 0
        ended = [child.returncode for child in children if child.poll() is not None]
        if status is None and ended:
            status = abs(ended[0])
        if len(ended) == len(children):
            return status or 0
        now = versions(files)
        if number in STOP_SIGNALS:
            if not stopping:
                time.sleep(stop_delay)
            send(children, signal.SIGQUIT if stopping else signal.SIGINT)
            stopping = True
        elif ended and not stopping:
            send(children, signal.SIGINT)
            stopping = True
        elif number == signal.SIGHUP or now != seen:
            send(children, signal.SIGHUP)
        seen = now


def send(children: list[subprocess.Popen[bytes]], number: signal.Signals) -> None:
    for child in children:
        child.send_signal(number)


def versions(files: Files) -> list[tuple[int, int] | None]:
    """Return (inode, mtime) of each watched file. The files of a mounted Secret are replaced, not rewritten."""
    found: list[tuple[int, int] | None] = []
    for file in files.watched():
        try:
            found.append((file.stat().st_ino, file.stat().st_mtime_ns))
        except OSError:
            found.append(None)
    return found


def main(environment: Mapping[str, str]) -> int:
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    directory = private_directory(environment)
    files = certificates(environment, directory)
    configuration(environment, files, 1)
    stop_delay = LOCAL_STOP_DELAY if environment.get("PGHERD_POD_ROOT") else STOP_DELAY
    if not await_server(environment):
        return 0
    children = start(environment, files)
    open_gate(environment, files)
    start_reporting(environment, files)
    return supervise(children, files, stop_delay)
