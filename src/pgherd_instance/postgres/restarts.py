"""Repeats a new primary's work if a restart of the server interrupts it.

A restart for a changed parameter often follows a promotion at once, and Patroni does not repeat its callback.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from datetime import datetime

import psycopg

from pgarchive.system.stall import StallLimit
from pgherd_instance.postgres import connection, postmaster, replay, sessions
from pgherd_instance.postgres.programs import InstanceLayout

logger = logging.getLogger(__name__)

RESTART = 600.0
"""Seconds to wait for a server that accepts no connections, and neither replays WAL nor writes a checkpoint."""
STARTED_AS_PRIMARY = "SELECT pg_catalog.pg_postmaster_start_time() WHERE NOT pg_catalog.pg_is_in_recovery()"


def repeat_after_restart(conninfo: str, work: Callable[[], bool]) -> bool:
    """Run ``work`` on the primary, and return True if it succeeds. It fails by returning False or with psycopg.Error.

    A server that restarts as a replica ends the attempts, because the next promotion starts the work again.
    """
    previous = None
    while (started := _start_time(conninfo)) not in (None, previous):
        if previous is not None:
            logger.info("the server was restarted; repeating the interrupted work")
        try:
            if work():
                return True
        except psycopg.Error as error:
            logger.error("%s", str(error).strip())
        previous = started
    return False


def _progress() -> object:
    data = InstanceLayout.configured(connection.patroni()).data
    return replay.current_segment(data), postmaster.checkpoint_progress(data)


def _start_time(conninfo: str) -> datetime | None:
    """Wait for the server. Return its start time, or None if it is a replica or stays unreachable."""
    limit = StallLimit(RESTART, _progress)
    while True:
        try:
            with sessions.connect(conninfo) as server:
                started: datetime | None = sessions.value(server, STARTED_AS_PRIMARY)
                return started
        except psycopg.OperationalError as error:
            if limit.is_reached():
                logger.error("cannot connect to the server: %s", str(error).strip())
                return None
        time.sleep(0.5)
