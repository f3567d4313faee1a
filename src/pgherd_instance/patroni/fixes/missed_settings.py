"""Repeats a reload of the settings that overlapped with a start of PostgreSQL.

``ConfigHandler.reload_config`` compares new settings with those of the running server. In the state ``starting`` it
cannot, and assumes that they are already in effect: it neither writes them to ``postgresql.conf`` nor reports a pending
restart. A reload also takes up to a second, in which another thread can restart the server. It then overwrites the
pending restart that this start has reported. This patch repeats the comparison until one server has run throughout it.
"""

from __future__ import annotations

import threading
from typing import Any

from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.system.patching import Original, wrap

_missed: list[dict[str, Any]] = []
_reloading = threading.RLock()


def install() -> None:
    wrap("patroni.postgresql.Postgresql.reload_config", _reload)
    wrap("patroni.postgresql.Postgresql.check_startup_state_changed", _compare_after_startup)


def is_settled() -> bool:
    """True if no reload runs or waits for its repetition. It does not block."""
    if not _reloading.acquire(blocking=False):
        return False
    try:
        return not _missed
    finally:
        _reloading.release()


def _reload(reload_config: Original, server: Any, config: dict[str, Any], sighup: bool = False) -> None:
    with _reloading:
        last_change = server._state_entry_timestamp
        try:
            reload_config(server, config, sighup)
        finally:
            overlaps = server.state == PostgresqlState.STARTING or server._state_entry_timestamp != last_change
            _missed[:] = [config] if overlaps else []
            _repeat_missed_reload(server)


def _compare_after_startup(has_changed: Original, server: Any) -> bool:
    changed = has_changed(server)
    _repeat_missed_reload(server)
    return bool(changed)


def _repeat_missed_reload(server: Any) -> None:
    with _reloading:
        if _missed and server.state == PostgresqlState.RUNNING:
            server.reload_config(_missed.pop(), sighup=True)
