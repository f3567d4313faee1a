"""The main process of the pooler container (spec instance 4).

* The configuration goes to the first writable directory, because the root file system may be read-only and the user
  arbitrary. The last resort is ``/dev/shm``, which every container has.
* A changed certificate or user list is reloaded (SIGHUP) without affecting clients.
* A new pod takes no clients that it would have to refuse. It starts anyway after :data:`SERVER_TIMEOUT`.
* After SIGTERM, the pod serves its clients until they disconnect or its drain time ends. Then it lets transactions
  finish and closes all connections. A second SIGTERM stops it at once.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping
from pathlib import Path

from pgherd_pooler import gate, metrics
from pgherd_pooler.configuration import Files, SettingError, number, real, required, text
from pgherd_pooler.headroom import Headroom
from pgherd_pooler.pgbouncer import DRAIN, PgBouncer
from pgherd_pooler.queue import QueueReporter
from pgherd_pooler.server import State
from pgherd_pooler.trial import Trial
from pgherd_pooler.watchdog import Watchdog

DIRECTORIES = ("/run/pgbouncer", "/tmp", "/dev/shm")
USER_LIST = "/etc/pgbouncer/userlist.txt"
SERVER_TIMEOUT = 20
"""Seconds to wait for the server before accepting clients. ``CONNECTION_POOLER_PATIENCE`` overrides it."""
SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)
STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
CHECK_INTERVAL = 10.0
STOP_DELAY, LOCAL_STOP_DELAY = 3.0, 1.0
"""Seconds until Services stop routing to this pod: on Kubernetes, and under localkube."""
POLL_INTERVAL = 0.5


def main(environment: Mapping[str, str]) -> int:
    """Return the container's exit status. Raises SettingError."""
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    pgbouncer = PgBouncer(environment, certificates(environment, private_directory(environment)))
    trial = Trial(pgbouncer)
    clients = gate.Gate(pgbouncer, trial)
    watchdog = Watchdog(clients)
    if not await_server(pgbouncer):
        return 0
    # PgBouncer starts last. It makes the pod ready, and then the operator and Prometheus expect the other ports.
    open_gate(clients)
    start_reporting(pgbouncer)
    headroom = Headroom(pgbouncer)
    threading.Thread(target=headroom.run, name="headroom", daemon=True).start()
    threading.Thread(target=trial.run, args=(clients.is_open,), name="trial", daemon=True).start()

    def before_connection() -> None:
        trial.before_connection()
        headroom.before_connection()

    pgbouncer.start(before_connection)
    status = supervise(pgbouncer, watchdog)
    pgbouncer.finish()
    return status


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


def await_server(pgbouncer: PgBouncer) -> bool:
    """Wait while clients would be refused, or until the timeout. Return False after a stop signal."""
    refusing = (State.DENIED,) if pgbouncer.resolver is not None else (State.DENIED, State.ABSENT)
    deadline = time.monotonic() + number(pgbouncer.environment, "CONNECTION_POOLER_PATIENCE", SERVER_TIMEOUT)
    while time.monotonic() < deadline and pgbouncer.server.state() in refusing:
        if signal.sigtimedwait(STOP_SIGNALS, POLL_INTERVAL):
            return False
    return True


def listen_host(environment: Mapping[str, str]) -> str:
    """Return the address for our own servers, or '' for all."""
    return text(environment, "PGHERD_LISTEN_ADDRESS").strip("*")


def open_gate(clients: gate.Gate) -> None:
    environment = clients.pgbouncer.environment
    if not (password := environment.get("PGPASSWORD", "")):
        return
    address = (listen_host(environment), number(environment, "CONNECTION_POOLER_GATE_PORT", gate.PORT))
    try:
        gate.serve(clients, address, password)
    except OSError as error:
        sys.stderr.write(f"pooler: cannot pause clients during a switchover: port {address[1]}: {error}\n")


def start_reporting(pgbouncer: PgBouncer) -> None:
    """Serve metrics, report waiting clients to the server, and keep track of whether it is reachable."""
    threading.Thread(target=pgbouncer.server.watch, name="reachability", daemon=True).start()
    environment, sockets, port = pgbouncer.environment, pgbouncer.sockets, pgbouncer.port
    threading.Thread(target=QueueReporter(sockets, port, pgbouncer.server).run, name="queue", daemon=True).start()
    gate_port = number(environment, "CONNECTION_POOLER_GATE_PORT", 0)
    address = (listen_host(environment), gate_port + metrics.AFTER_GATE if gate_port else metrics.PORT)
    try:
        metrics.serve(sockets, port, address)
    except OSError as error:
        sys.stderr.write(f"pooler: cannot serve metrics: port {address[1]}: {error}\n")


def supervise(pgbouncer: PgBouncer, watchdog: Watchdog) -> int:
    """Wait for all processes, and return the exit status of the first one that exited.

    If one exits, the others are stopped, so that the node restarts the container.
    """
    seen, stopping, status = versions(pgbouncer.files), False, None
    interval = min(CHECK_INTERVAL, watchdog.patience / 4) or CHECK_INTERVAL
    while True:
        came = signal.sigtimedwait(SIGNALS, interval)
        received = came.si_signo if came else 0
        ended = [child.returncode for child in pgbouncer.children if child.poll() is not None]
        if status is None and ended:
            status = abs(ended[0])
        if len(ended) == len(pgbouncer.children):
            return status or 0
        now = versions(pgbouncer.files)
        if received in STOP_SIGNALS:
            if not stopping and drain(pgbouncer):
                pgbouncer.stop()
            else:
                pgbouncer.send(signal.SIGQUIT)
            stopping = True
        elif ended and not stopping:
            pgbouncer.stop()
            stopping = True
        elif received == signal.SIGHUP or now != seen:
            pgbouncer.send(signal.SIGHUP)
        elif not stopping:
            watchdog.check()
        seen = now


def drain(pgbouncer: PgBouncer) -> bool:
    """Wait until Services have dropped this pod, and then for its clients. Return False after a stop signal."""
    environment = pgbouncer.environment
    deadline = time.monotonic() + number(environment, DRAIN, 0)
    pause = LOCAL_STOP_DELAY if environment.get("PGHERD_POD_ROOT") else STOP_DELAY
    with contextlib.suppress(OSError):
        while not signal.sigtimedwait(STOP_SIGNALS, pause):
            if time.monotonic() >= deadline or not pgbouncer.has_clients():
                break
            pause = POLL_INTERVAL
        else:
            return False
    return True


def versions(files: Files) -> list[tuple[int, int] | None]:
    """Return (inode, mtime) of each watched file. The files of a mounted Secret are replaced, not rewritten."""
    found: list[tuple[int, int] | None] = []
    for file in files.watched():
        try:
            found.append((file.stat().st_ino, file.stat().st_mtime_ns))
        except OSError:
            found.append(None)
    return found
