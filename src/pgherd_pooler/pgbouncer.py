"""The PgBouncer processes of a pod. They share one port and forward cancel requests to each other."""

from __future__ import annotations

import contextlib
import math
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from pgherd_pooler import console, resolver
from pgherd_pooler.configuration import (
    Files,
    SettingError,
    configuration,
    extra,
    flag,
    keeps_sessions,
    number,
    processes,
    real,
    settings,
    text,
)
from pgherd_pooler.dropped_options import HARMLESS, LogFilter
from pgherd_pooler.server import Server

PROGRAM = "/usr/sbin/pgbouncer"
WRITABLE = "CONNECTION_POOLER_WRITABLE"
"""Variable: true if clients wait while the server is in recovery."""
DRAIN = "CONNECTION_POOLER_DRAIN_SECONDS"
"""Variable: how long a terminating pod waits for its clients to disconnect."""
CHANGEABLE = (
    "CONNECTION_POOLER_DEFAULT_SIZE",
    "CONNECTION_POOLER_MIN_SIZE",
    "CONNECTION_POOLER_RESERVE_SIZE",
    "CONNECTION_POOLER_MAX_CLIENT_CONN",
    "CONNECTION_POOLER_MAX_DB_CONN",
    "INFRASTRUCTURE_ROLES",
    WRITABLE,
    DRAIN,
)
"""Variables that the operator can change while PgBouncer runs."""
DEFAULTS = {"server_idle_timeout": 600, "server_check_delay": 30}
"""PgBouncer's own values of the settings that we change for a while."""
LONGEST_LOGIN = 10.0
"""Seconds for which a renewal waits for a server login. One that hangs must not keep a revoked privilege in use."""


class PgBouncer:
    """Raises SettingError if a variable is invalid. ``resolver`` is None if clients cannot wait for the server."""

    def __init__(self, environment: Mapping[str, str], files: Files) -> None:
        self.environment, self.files = environment, files
        self.server = Server(environment)
        self.resolver = resolver.Resolver(self.server) if _can_wait(environment) else None
        if self.resolver is not None:
            (files.directory / "resolv.conf").write_text(self.resolver.resolv_conf())
            self.files = replace(files, resolv_conf=str(files.directory / "resolv.conf"))
        self.sockets = [files.socket(process) for process in range(1, processes(environment) + 1)]
        self.port = text(environment, "CONNECTION_POOLER_PORT", "5432")
        self.children: list[subprocess.Popen[bytes]] = []
        self._filters: list[LogFilter] = []
        self._configuring = threading.Lock()
        self._write(environment)

    def start(self, before_connection: Callable[[], None]) -> None:
        """Start the processes. With a resolver, each new server connection waits for ``before_connection``."""
        if self.resolver is not None:
            threading.Thread(target=self.resolver.run, args=(before_connection,), name="resolver", daemon=True).start()
        unblocked = lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ())  # noqa: E731
        is_filtered = self._drops_silently()
        program = (real(self.environment, PROGRAM), *(["--verbose"] if is_filtered else []))
        for process in range(1, len(self.sockets) + 1):
            command = (*program, str(self.files.directory / f"{process}.ini"))
            log = subprocess.PIPE if is_filtered else None
            self.children.append(subprocess.Popen(command, preexec_fn=unblocked, stderr=log))
        for child, socket in zip(self.children, self.sockets, strict=True):
            if child.stderr is not None:
                self._filters.append(LogFilter(child.stderr, socket, self.port))
                self._filters[-1].start()

    def finish(self) -> None:
        """Forward the rest of the log after all processes have exited."""
        for log in self._filters:
            log.finish()

    def take_disabled(self, process: int) -> Iterator[str]:
        """Yield the databases that a process, counted from 0, has logged as disabled since the last call."""
        while self._filters and self._filters[process].disabled:
            yield self._filters[process].disabled.popleft()

    def _drops_silently(self) -> bool:
        """True if PgBouncer drops startup options. A user who sets ``verbose`` gets its log unchanged."""
        current = settings(self.environment, self.files, 1) | extra(self.environment)
        return "verbose" not in current and current["ignore_startup_parameters"] not in ("", HARMLESS.decode())

    def send(self, number: signal.Signals) -> None:
        for child in self.children:
            child.send_signal(number)

    def stop(self) -> None:
        """Let transactions finish, and then exit. SIGINT alone would wait for each idle client in session mode."""
        if keeps_sessions(self.environment):
            # The pause keeps a new session from getting a connection that RECONNECT has not marked.
            self.send(signal.SIGUSR1)
            for socket in self.sockets:
                with contextlib.suppress(OSError):
                    console.run(socket, self.port, "SET server_fast_close = 1", "RECONNECT")
        self.send(signal.SIGINT)

    def changeable(self) -> dict[str, str]:
        """Return the current value of each variable in :data:`CHANGEABLE`."""
        return {name: self.environment.get(name, "") for name in CHANGEABLE}

    def change(self, variables: Mapping[str, str]) -> None:
        """Apply new values without affecting clients. Raises SettingError, and then changes nothing."""
        if unknown := sorted(variables.keys() - set(CHANGEABLE)):
            raise SettingError(f"{', '.join(unknown)}: cannot be changed without a new pod")
        with self._configuring:
            before, after = self.environment, {**self.environment, **variables}
            self._write(after)
            if settings(before, self.files, 1) != settings(after, self.files, 1):
                for socket in self.sockets:
                    console.run(socket, self.port, "RELOAD")
            self.environment = after

    def close_server_connections(self) -> None:
        """Close each server connection when its transaction ends, until :meth:`keep_server_connections`.

        ``PAUSE`` and ``RECONNECT`` would also abort a connection attempt, which then counts as a failed login.
        """
        self._set("server_lifetime", 0)

    def keep_server_connections(self) -> None:
        self._set("server_lifetime", self._configured("server_lifetime"))

    def renew_server_connections(self) -> None:
        """Replace each server connection once its client has finished, and forget what the logins have reported.

        ``RECONNECT`` aborts a login that is under way, and PgBouncer then rejects that pool's clients for a second. So
        the logins finish first, while a limit of one connection keeps each database in use from beginning another.
        """
        try:
            self._set("max_db_connections", 1)
            deadline = time.monotonic() + LONGEST_LOGIN
            while any(pool["sv_login"] != "0" for pool in self.rows("POOLS")) and time.monotonic() < deadline:
                time.sleep(0.01)
            for socket in self.sockets:
                console.run(socket, self.port, "RECONNECT")
        finally:
            until_answered(lambda: self._set("max_db_connections", self._configured("max_db_connections")))

    def distrust_idle_connections(self) -> None:
        """Test each idle connection before a client gets it. PgBouncer then lists it as ``used``."""
        self._set("server_check_delay", 0)

    def trust_idle_connections(self) -> None:
        self._set("server_check_delay", self._configured("server_check_delay"))

    def limit_idle_time(self, seconds: float) -> None:
        """Close server connections that are idle for longer, until an infinite limit or a reload.

        The user's ``server_idle_timeout`` applies if it is shorter.
        """
        timeout = min(seconds, float(self._configured("server_idle_timeout") or 0) or math.inf)
        self._set("server_idle_timeout", 0 if math.isinf(timeout) else timeout)

    def can_run_transactions(self) -> bool:
        """Return True if a server connection can still serve a client, after :meth:`close_server_connections`.

        An attempt that waits for the resolver has no port yet. A ``used`` connection is tested before a client gets
        it, and the end of that test closes it like the end of a transaction.
        """
        return any(row["port"] != "0" and row["state"] != "used" for row in self.rows("SERVERS"))

    def has_clients(self) -> bool:
        return any(row["database"] != "pgbouncer" for row in self.rows("CLIENTS"))

    def rows(self, subject: str) -> Iterator[console.Row]:
        """Yield the rows of ``SHOW subject`` from all processes."""
        for socket in self.sockets:
            yield from console.show(socket, self.port, subject)[0]

    def _configured(self, name: str) -> str:
        return str({**DEFAULTS, **settings(self.environment, self.files, 1), **extra(self.environment)}[name])

    def _set(self, name: str, value: object) -> None:
        for socket in self.sockets:
            console.run(socket, self.port, f"SET {name} = '{value}'")

    def _write(self, environment: Mapping[str, str]) -> None:
        """Check all variables, then write the files."""
        contents = [configuration(environment, self.files, process + 1) for process in range(len(self.sockets))]
        needs_writes = flag(environment, WRITABLE, default=False)
        number(environment, DRAIN, 0)
        for process, content in enumerate(contents, 1):
            # PgBouncer may be reloading at this time, and must not read half a file.
            draft = self.files.directory / "draft.ini"
            draft.write_text(content)
            draft.replace(self.files.directory / f"{process}.ini")
        if self.resolver is not None:
            self.resolver.needs_writes = needs_writes


def _can_wait(environment: Mapping[str, str]) -> bool:
    if not flag(environment, "CONNECTION_POOLER_WAIT_FOR_SERVER", default=True):
        return False
    version = subprocess.run((real(environment, PROGRAM), "--version"), capture_output=True, text=True, check=False)
    if not (supported := resolver.is_supported(version.stdout)):
        sys.stderr.write("pooler: clients get errors during a failover, because PgBouncer lacks c-ares 1.22 or newer\n")
    return supported


def until_answered(command: Callable[[], None]) -> None:
    """Repeat a command that undoes another. A PgBouncer that does not answer may just be busy."""
    while True:
        with contextlib.suppress(OSError):
            command()
            return
        time.sleep(0.05)
