"""Applies settings that changed while PostgreSQL was starting.

Patroni compares new settings with those of the running server. During startup it cannot, and assumes that they are
already in effect: it neither writes them to ``postgresql.conf`` nor reports a pending restart. This patch repeats the
comparison once the server is running.
"""

from __future__ import annotations

from typing import Any

from patroni.postgresql import Postgresql
from patroni.postgresql.misc import PostgresqlState


def install() -> None:
    """Patch Patroni before it starts."""
    reload_config, has_changed = Postgresql.reload_config, Postgresql.check_startup_state_changed
    missed: list[dict[str, Any]] = []

    def remembering(self: Any, config: dict[str, Any], sighup: bool = False) -> None:
        missed[:] = [config] if self.state == PostgresqlState.STARTING else []
        reload_config(self, config, sighup)

    def comparing(self: Any) -> bool:
        changed = has_changed(self)
        if changed and missed and self.state == PostgresqlState.RUNNING:
            reload_config(self, missed.pop(), sighup=True)
        return bool(changed)

    Postgresql.reload_config = remembering
    Postgresql.check_startup_state_changed = comparing
