"""Publishes the current timeline of a standby leader that does not stream.

Without a WAL receiver, Patroni publishes the timeline of the last restartpoint. After a failover of the source, that
is the previous timeline for minutes, or until the source returns. The replicas publish the current one, so none of them
would count as caught up, and switchovers and rolling updates would wait.
"""

from __future__ import annotations

from typing import Any

from patroni.postgresql import Postgresql
from patroni.postgresql.misc import PostgresqlRole


def install() -> None:
    """Patch Patroni before it starts."""
    usual = Postgresql.timeline_wal_position

    def with_replayed_timeline(self: Any) -> tuple[Any, ...]:
        primary_timeline, position, standby_timeline, *rest = usual(self)
        if self.role == PostgresqlRole.STANDBY_LEADER and not self.received_timeline():
            standby_timeline = self.get_replica_timeline() or standby_timeline
        return primary_timeline, position, standby_timeline, *rest

    Postgresql.timeline_wal_position = with_replayed_timeline
