"""Ends Patroni's fixed sleeps at the event that each stands for.

They add up to seven seconds in a restart for a parameter, and to three in a switchover.

Invariant: no sleep gets longer, and only proof of its event ends it early. After an error, it takes its full time.
"""

from __future__ import annotations

import contextlib
import itertools
import socket
import time
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from types import SimpleNamespace
from typing import Any

import psutil
from patroni import psycopg
from patroni.exceptions import PatroniException
from patroni.postgresql.misc import PostgresqlRole

from pgarchive.system.waiting import within
from pgherd_instance.system import processes
from pgherd_instance.system.patching import Original, replace, wrap

POLL_INTERVAL = 0.05
_HAS_RELOADED = "SELECT pg_catalog.pg_conf_load_time() >= pg_catalog.to_timestamp(%s)"
_IDLE_CHECKPOINTER = """
SELECT pid FROM pg_catalog.pg_stat_activity
WHERE backend_type = 'checkpointer' AND wait_event IN ('CheckpointerMain', 'CheckpointWriteDelay')
AND pg_catalog.current_setting('synchronous_standby_names') = %s
"""

Wait = Callable[[float], bool]
"""Waits for an event, at most for the given seconds. Returns True if it has happened."""

_replaced: ContextVar[tuple[float, Wait] | None] = ContextVar("replaced", default=None)


def install() -> None:
    clock = SimpleNamespace(**{**vars(time), "sleep": _sleep})
    for module in ("patroni.api", "patroni.ha", "patroni.postgresql.config"):
        replace(f"{module}.time", clock)
    for module in ("patroni.ha", "patroni.postgresql"):
        replace(f"{module}.polling_loop", _poll_early)
    wrap("patroni.api.RestApiHandler.poll_failover_result", _until_promoted)
    wrap("patroni.ha.Ha.demote", _until_followable)
    wrap("patroni.api.RestApiServer.shutdown", _interrupt_listener)


@contextlib.contextmanager
def _instead_of_sleep(seconds: float, wait: Wait) -> Iterator[None]:
    """Replace this thread's sleeps of that length during the block."""
    before = _replaced.set((seconds, wait))
    try:
        yield
    finally:
        _replaced.reset(before)


def _sleep(seconds: float) -> None:
    end, replaced = time.monotonic() + seconds, _replaced.get()
    with contextlib.suppress(PatroniException, psycopg.Error):
        if replaced is not None and replaced[0] == seconds and replaced[1](seconds):
            return
    time.sleep(max(0.0, end - time.monotonic()))


def _poll_early(timeout: float, interval: float = 1) -> Iterator[int]:
    """Like Patroni's ``polling_loop``, but the pauses only grow to ``interval``."""
    began = time.monotonic()
    for iteration in itertools.count():
        if time.monotonic() >= began + timeout:
            return
        yield iteration
        time.sleep(min(interval, max(POLL_INTERVAL, (time.monotonic() - began) / 3)))


def _interrupt_listener(shut_down: Original, server: Any) -> None:
    """Python's server reads its flag twice a second, or when a client connects. PostgreSQL stops only afterwards."""
    server._BaseServer__shutdown_request = True
    with contextlib.suppress(OSError):
        socket.create_connection(server.server_address[:2], POLL_INTERVAL).close()
    shut_down(server)


def until_reloaded(reload_config: Original, handler: Any, *arguments: Any, **options: Any) -> None:
    """Ask for pending restarts as soon as Patroni's session has read the new files."""

    def wait(seconds: float) -> bool:
        written = time.time()
        return within(seconds, lambda: handler._postgresql.query(_HAS_RELOADED, written, retry=False)[0][0])

    with _instead_of_sleep(1, wait):
        reload_config(handler, *arguments, **options)


def until_synchronous(choose_standbys: Original, ha: Any) -> None:
    """Publish a new synchronous standby as soon as it has each commit that did not wait for it."""
    server = ha.state_handler

    def is_confirmed() -> bool:
        server.reset_cluster_info_state(None)
        state = server.sync_handler.current_state(ha.cluster)
        return bool(state.sync_confirmed == state.active)

    def wait(seconds: float) -> bool:
        end = time.monotonic() + seconds
        if not within(seconds, lambda: _commits_wait(server), POLL_INTERVAL):
            return False
        # A standby must reach this position. Patroni's own may be from before the last commit that did not wait.
        server.reset_cluster_info_state(None)
        server.sync_handler._primary_flush_lsn = server.last_operation()
        return within(end - time.monotonic(), is_confirmed, POLL_INTERVAL)

    with _instead_of_sleep(2, wait):
        choose_standbys(ha)


def _commits_wait(server: Any) -> bool:
    """True if the checkpointer has read ``synchronous_standby_names``. No commit waits for a standby before that.

    It does so between two pieces of work. Our session has the value, so the postmaster has begun to pass the signal on.
    A process that sleeps afterwards has handled it.
    """
    names = server.config._server_parameters.get("synchronous_standby_names")
    idle, postmaster = server.query(_IDLE_CHECKPOINTER, names, retry=False), server.is_running()
    if not idle or not postmaster:
        return False
    return all(processes.state(pid) == psutil.STATUS_SLEEPING for pid in (postmaster.pid, idle[0][0]))


def _until_promoted(poll: Original, handler: Any, leader: str | None, *arguments: Any) -> Any:
    """Answer a request for a switchover when the successor accepts writes, because the poolers then resume."""

    def is_promoted() -> bool:
        successor = _successor(handler.server.patroni.dcs, leader)
        return bool(successor and successor.data.get("role") in (PostgresqlRole.PRIMARY, PostgresqlRole.STANDBY_LEADER))

    with _instead_of_sleep(1, lambda seconds: within(seconds, is_promoted, POLL_INTERVAL)):
        return poll(handler, leader, *arguments)


def _until_followable(demote: Original, ha: Any, mode: str) -> Any:
    """After a switchover, start as a replica when the successor's control file has its new timeline."""
    if mode != "graceful":
        return demote(ha, mode)

    def is_followable() -> bool:
        successor = _successor(ha.dcs, ha.state_handler.name)
        return bool(successor and successor.checkpoint_after_promote)

    with _instead_of_sleep(2, lambda seconds: within(seconds, is_followable, POLL_INTERVAL)):
        return demote(ha, mode)


def _successor(dcs: Any, previous: str | None) -> Any:
    """Return the running leader if it is another member, and otherwise None."""
    cluster = dcs.get_cluster()
    has_moved = not cluster.is_unlocked() and cluster.leader.name != previous
    return cluster.leader if has_moved and cluster.leader.member.is_running else None
