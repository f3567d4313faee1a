"""Commits empty transactions on the source of a delayed standby.

PostgreSQL delays only commits. ``DROP DATABASE`` acts before its commit, so only an earlier commit can hold it back,
and an idle source has none. WAL from an archive is held back by :mod:`pgherd_instance.jobs.delayed_fetch` instead.
"""

from __future__ import annotations

import contextlib
import math

import psycopg
from psycopg.conninfo import make_conninfo

from pgherd_instance.sampler.replication.reading import Obstacle, Reading
from pgherd_instance.sampler.replication.stream import LOGIN
from pgjobs.replication import Cause

LONGEST_INTERVAL, SHARE_OF_DELAY = 50.0, 0.05
"""A record can be early by the time between two markers. Readings are ten seconds apart, so that is up to a minute."""
_COMMIT = "SELECT pg_catalog.txid_current()"


class Marker:
    def __init__(self) -> None:
        self._committed = -math.inf

    def renew(self, reading: Reading, now: float) -> Obstacle | None:
        """Commit a marker if one is due. Return the obstacle if that fails, and no other commit holds the replay."""
        interval = min(LONGEST_INTERVAL, SHARE_OF_DELAY * reading.delay_seconds)
        # Before its replay has reached a stop at a time, a standby also needs a later commit.
        is_needed = reading.delay_seconds or (reading.has_target and not reading.is_paused)
        if not (is_needed and reading.conninfo) or 0 <= now - self._committed < interval:
            return None
        try:
            conninfo = make_conninfo(reading.conninfo, **LOGIN, dbname="postgres")
        except psycopg.Error:
            return None  # the stream reports it
        try:
            with contextlib.closing(psycopg.connect(conninfo, autocommit=True)) as source:
                source.execute(_COMMIT)
        except psycopg.Error as error:
            is_held = reading.is_delaying or reading.has_target
            return None if is_held else Obstacle(Cause.NO_MARKER, str(error).partition("\n")[0])
        self._committed = now
        return None
