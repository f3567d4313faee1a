"""Applies settings that changed while PostgreSQL was starting.

``ConfigHandler.reload_config`` compares new settings with those of the running server. In the state ``starting`` it
cannot, and assumes that they are already in effect: it neither writes them to ``postgresql.conf`` nor reports a pending
restart. This patch repeats the comparison once the server is running.
"""

from __future__ import annotations

from typing import Any

from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.system.patching import Original, wrap

_missed: list[dict[str, Any]] = []


def install() -> None:
    wrap("patroni.postgresql.Postgresql.reload_config", _remember_settings)
    wrap("patroni.postgresql.Postgresql.check_startup_state_changed", _compare_after_startup)


def _remember_settings(reload_config: Original, server: Any, config: dict[str, Any], sighup: bool = False) -> None:
    _missed[:] = [config] if server.state == PostgresqlState.STARTING else []
    reload_config(server, config, sighup)


def _compare_after_startup(has_changed: Original, server: Any) -> bool:
    changed = has_changed(server)
    if changed and _missed and server.state == PostgresqlState.RUNNING:
        server.reload_config(_missed.pop(), sighup=True)
    return bool(changed)
