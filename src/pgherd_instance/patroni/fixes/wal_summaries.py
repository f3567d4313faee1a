"""A promotion never depends on PostgreSQL's WAL summaries.

Incremental backups need ``summarize_wal``. With it, PostgreSQL 17 and 18 have two defects:

* A promoted server accepts no writes before its last WAL is summarized. If the summarizer cannot read that WAL, it
  tries again every ten seconds, and the server waits forever. A reload does not end this wait, because the waiting
  process does not read its settings. A restart without summaries does: the new timeline exists already, so no row is
  lost.
* A summarizer that is stuck keeps all WAL that it has not read, until the volume is full.

Patroni notices neither. ``Postgresql._wait_promote`` gives up after ``loop_wait``, and keeps the leader lock.

So a member whose summarizer fails continues without summaries. Backups are full ones meanwhile. Summaries begin again
once PostgreSQL has removed the WAL that could not be read.

A summarizer that works is only woken: it sleeps for up to 30 seconds while no WAL is written, and a promotion would
wait for that. If it has to catch up, it gets some seconds, because a restart replays WAL, too.
"""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import time
from collections.abc import Mapping
from typing import Any

from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgarchive.system.waiting import attempts
from pgherd_instance.system.patching import Original, wrap

logger = logging.getLogger(__name__)

PARAMETER = "summarize_wal"
SINCE = 170000
"""The first version with summaries, as Patroni counts versions."""
NORMAL = 2.0
"""Seconds that a promotion may wait for a summarizer that reads nothing."""
LONGEST = 10.0
"""Seconds that it may wait for one that reads."""
POLL = 0.05
INTERVAL = 10.0
"""Seconds between two checks of a primary whose summarizer works."""
STATE = """
SELECT (SELECT wait_event FROM pg_catalog.pg_stat_activity WHERE backend_type = 'walsummarizer'),
       (SELECT wait_event FROM pg_catalog.pg_stat_activity WHERE backend_type = 'startup'),
       (SELECT pg_catalog.min((pg_catalog.pg_split_walfile_name(name)).segment_number)
               * pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size'))
        FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$')::bigint,
       pg_catalog.pg_wal_lsn_diff(CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn()
                                       ELSE pg_catalog.pg_current_wal_flush_lsn() END, '0/0')::bigint
"""
"""Wait events of summarizer and startup process, and the positions (in bytes) where the WAL on disk begins and ends."""
AWAITED = """
SELECT pg_catalog.pg_wal_lsn_diff(pending_lsn, '0/0')::bigint, summarizer_pid
FROM pg_catalog.pg_get_wal_summarizer_state()
WHERE EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'WalSummaryReady')
"""
"""How far the summarizer has read, in bytes, and its process id. No row if no promotion waits for it."""
FAILING = "WalSummarizerError"
WAITING = "WalSummaryReady"


class Summaries:
    """Decides if this member's server may summarize its WAL.

    ``unreadable``: WAL up to this position (in bytes) may be the cause of a failure; 0 while the summarizer works.
    """

    def __init__(self) -> None:
        self.unreadable = 0
        self._failures = 0
        self._next_check = 0.0
        self._ha: Any = None

    def observe(self, ha: Any) -> None:
        """Switch summaries off if they fail, and on again later. Runs after each Patroni cycle; raises nothing."""
        self._ha = ha
        server = ha.state_handler
        if server.state != PostgresqlState.RUNNING or server.major_version < SINCE or ha._async_executor.busy:
            return
        is_calm = server.role == PostgresqlRole.PRIMARY and not (self._failures or self.unreadable)
        if is_calm and time.monotonic() < self._next_check:
            return
        try:
            # A retry would delay the next cycle, in which Patroni renews the lock.
            summarizer, startup, begin, end = server.query(STATE, retry=False)[0]
            self._next_check = 0.0 if startup else time.monotonic() + INTERVAL
            if startup == WAITING or (server.role == PostgresqlRole.PROMOTED and ha.is_leader()):
                # The promotion takes longer than Patroni watches it.
                ha._async_executor.try_run_async("promote", server._wait_promote, args=(ha.dcs.loop_wait,))
            elif self.unreadable and begin > self.unreadable:
                self._apply(0)
            elif not self.unreadable:
                # One failure may be transient.
                self._failures = self._failures + 1 if summarizer == FAILING else 0
                if self._failures > 1:
                    self._apply(end)
        except Exception as error:
            logger.warning("the state of the WAL summaries is unknown: %s", error)

    def switch_off(self, parameters: dict[str, Any], _section: Mapping[str, Any]) -> None:
        """Set the parameter to ``off`` while the summarizer cannot read its WAL."""
        if self.unreadable and PARAMETER in parameters:
            parameters[PARAMETER] = "off"

    def end_wait(self, server: Any) -> bool:
        """Return when a promoted server no longer waits for summaries. False if it did not wait."""
        waited, furthest, began = False, -1, time.monotonic()
        deadline = began + NORMAL
        while awaited := _awaited(server):
            waited = True
            position, summarizer = awaited
            # After an error it reads the same WAL again, which is no progress.
            if position > furthest:
                furthest, deadline = position, min(time.monotonic() + NORMAL, began + LONGEST)
            if time.monotonic() > deadline:
                self.finish_promotion(server)
                break
            if summarizer:
                with contextlib.suppress(ProcessLookupError):
                    # It reads its settings again, and ends its sleep. It may fall asleep again before it is done.
                    os.kill(summarizer, signal.SIGHUP)
            time.sleep(POLL)
        return waited

    def finish_promotion(self, server: Any) -> None:
        """Restart a promoted server without summaries, so that it accepts writes."""
        logger.warning("the promoted server waits for a WAL summary that does not come; it restarts without summaries")
        self._apply(server.query(STATE)[0][3])
        # A fast shutdown would wait for the process that waits. No client has written yet.
        server.stop(mode="immediate", block_callbacks=True)
        # Without the lock, Patroni's next cycle starts it as a replica.
        if self._ha.is_leader():
            server.start(block_callbacks=True, role=PostgresqlRole.PRIMARY)

    def _apply(self, unreadable: int) -> None:
        self._failures, self.unreadable = 0, unreadable
        self._ha.state_handler.reload_config(self._ha.patroni.config["postgresql"])
        if unreadable:
            logger.warning("PostgreSQL cannot summarize its WAL; until %s is removed, all backups are full", unreadable)
        else:
            logger.info("PostgreSQL summarizes its WAL again")


def _awaited(server: Any) -> tuple[int, int | None] | None:
    """The row of :data:`AWAITED`."""
    if server.major_version < SINCE:
        return None
    try:
        return next(iter(server.query(AWAITED, retry=False)), None)
    except Exception:
        # The server restarts, or has ended: the promotion is watched by Patroni.
        return None


SUMMARIES = Summaries()


def install() -> None:
    wrap("patroni.postgresql.Postgresql._wait_promote", _end_wait_first)


def _end_wait_first(wait_promote: Original, server: Any, wait_seconds: int) -> Any:
    """Watch the whole promotion, because the wait for summaries begins only after all WAL is replayed."""
    for _ in attempts(wait_seconds, POLL):
        if server.controldata().get("Database cluster state") == "in production" or SUMMARIES.end_wait(server):
            return wait_promote(server, wait_seconds)
    # Unlike None, this starts Patroni's next cycle at once. After it, the watch continues.
    return False
