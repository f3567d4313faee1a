"""Keeps a restart of the primary short, and its commits synchronous.

A replica that fails to connect sleeps for ``wal_retrieve_retry_interval``. Patroni would find the restarted primary
without a standby, and let commits pass unreplicated. So the primary waits for its standbys, and each replica ends that
sleep. A shorter interval would do the same, but standby clusters would then ask their archive that often.

Invariant: while the primary waits, ``synchronous_standby_names`` and the members that may be promoted do not change.
"""

from __future__ import annotations

import contextlib
import math
import os
import signal
import time
from pathlib import Path
from typing import Any

from patroni.exceptions import PostgresException
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState
from patroni.psycopg import Error as QueryError

from pgarchive.system.waiting import attempts
from pgherd_instance.postgres import postmaster
from pgherd_instance.system import processes
from pgherd_instance.system.patching import Original, wrap

QUICK_START, POLL_INTERVAL = 2.0, 0.02
"""Seconds. A longer start is left to Patroni, which checks once a second."""
STANDBYS_RETURN = 10.0
"""Seconds that commits wait for a standby after the restart. One that is not woken returns within five by default."""
EAGER = 30.0
"""Seconds after the loss of its stream in which a replica connects in each cycle."""


class AwaitedStandbys:
    """The primary's side."""

    def __init__(self) -> None:
        self._deadline = -math.inf

    def note_restart(self, restart: Original, server: Any, *arguments: Any, **options: Any) -> Any:
        result = restart(server, *arguments, **options)
        if server.role == PostgresqlRole.PRIMARY:
            self._deadline = time.monotonic() + STANDBYS_RETURN
        return result

    def choose_after_return(self, choose_standbys: Original, ha: Any) -> None:
        if time.monotonic() < self._deadline and _lacks_standbys(ha):
            return
        self._deadline = -math.inf
        choose_standbys(ha)


class Stream:
    """The replica's side."""

    def __init__(self) -> None:
        self._last_seen = -math.inf

    def reconnect(self, follow: Original, ha: Any, *arguments: Any, **options: Any) -> Any:
        message = follow(ha, *arguments, **options)
        server = ha.state_handler
        is_running = server.role == PostgresqlRole.REPLICA and server.state == PostgresqlState.RUNNING
        if is_running and not ha._async_executor.busy and not ha.cluster.is_unlocked():
            with contextlib.suppress(PostgresException, QueryError, OSError):
                self._check(server)
        return message

    def _check(self, server: Any) -> None:
        if server.replication_state() == "streaming":
            self._last_seen = time.monotonic()
        elif time.monotonic() < self._last_seen + EAGER and (process := server.is_running()):
            _wake_recovery(process.pid)


STANDBYS = AwaitedStandbys()


def install() -> None:
    wrap("patroni.postgresql.Postgresql.wait_for_port_open", _notice_start)
    wrap("patroni.postgresql.Postgresql.restart", STANDBYS.note_restart)
    wrap("patroni.ha.Ha._process_quorum_replication", STANDBYS.choose_after_return)
    wrap("patroni.ha.Ha.follow", Stream().reconnect)


def _notice_start(wait: Original, server: Any, process: Any, timeout: float) -> Any:
    for _ in attempts(min(timeout, QUICK_START), POLL_INTERVAL):
        is_starting = process.is_running() and not server.cancellable.is_cancelled
        if not is_starting or postmaster.is_ready(Path(server.data_dir), process.pid):
            break
    return wait(server, process, timeout)


def _lacks_standbys(ha: Any) -> bool:
    streaming = {row["application_name"].lower() for row in ha.state_handler.pg_stat_replication()}
    return any(name.lower() not in streaming for name in ha.cluster.sync.voters)


def _wake_recovery(parent: int) -> None:
    """Signal only the startup process. A reload of the whole server would be logged, and reach every session."""
    for child in processes.children(parent):
        if ": startup" in processes.title(child):
            os.kill(child, signal.SIGHUP)
