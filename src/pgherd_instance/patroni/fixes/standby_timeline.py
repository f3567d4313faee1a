"""Publishes the current timeline of a standby leader that does not stream.

Without a WAL receiver, ``Ha.touch_member`` publishes the timeline of the last restartpoint. After a failover of the
source, that is the previous timeline for minutes, or until the source returns. The replicas publish the current one, so
none of them would count as caught up, and switchovers and rolling updates would wait.
"""

from __future__ import annotations

from typing import Any

from patroni.postgresql.misc import PostgresqlRole

from pgherd_instance.system.patching import Original, wrap


def install() -> None:
    wrap("patroni.postgresql.Postgresql.timeline_wal_position", _with_replayed_timeline)


def _with_replayed_timeline(usual: Original, server: Any) -> tuple[Any, ...]:
    primary_timeline, position, standby_timeline, *rest = usual(server)
    if server.role == PostgresqlRole.STANDBY_LEADER and not server.received_timeline():
        standby_timeline = server.get_replica_timeline() or standby_timeline
    return primary_timeline, position, standby_timeline, *rest
