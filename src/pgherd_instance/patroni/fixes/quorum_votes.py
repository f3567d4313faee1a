"""In quorum mode, a replica votes in an election only after it has replayed the WAL on its volume.

A replica votes for a candidate by reporting a WAL position that is not ahead (``Ha._is_healthiest_node``). After a
restart, PostgreSQL no longer knows how much it had received, and reports how much it has replayed so far. The only
replica that acknowledged a commit could therefore vote for a candidate that lacks it, and the commit would be lost.

The previous leader needs no votes. A candidate's own replay does not matter, because a promotion completes it.
"""

from __future__ import annotations

from typing import Any

from patroni.exceptions import PostgresConnectionException
from patroni.psycopg import Error

from pgherd_instance.system.patching import Original, wrap

REPLAYING = "replaying_local_wal"
"""Key in a member's status. If it is true, the member may have more WAL than it reports."""
AT_END = """
SELECT pg_catalog.pg_last_wal_receive_lsn() IS NOT NULL OR EXISTS (
    SELECT FROM pg_catalog.pg_stat_activity
    WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'
)
"""
"""PostgreSQL starts to stream, or waits for more WAL, only at the end of the local WAL."""


def install() -> None:
    wrap("patroni.ha.Ha.fetch_node_status", _ignore_early_vote)


def report_replay(own_status: Original, handler: Any, retry: bool = False) -> Any:
    status = own_status(handler, retry)
    if "replayed_location" not in status.get("xlog", {}) or status.get("replication_state") == "streaming":
        return status
    # The replay may have ended after the position was read.
    return own_status(handler, retry) if _is_at_end(handler) else {**status, REPLAYING: True}


def _ignore_early_vote(fetch: Original, ha: Any, member: Any) -> Any:
    status = fetch(ha, member)
    abstains = status.data.get(REPLAYING) and ha._sync_quorum_is_active()
    return status._replace(wal_position=0) if abstains else status  # Patroni counts no vote for position 0


def _is_at_end(handler: Any) -> bool:
    try:
        return bool(handler.query(AT_END)[0][0])
    except (Error, PostgresConnectionException):
        return False
