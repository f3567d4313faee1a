"""Copies the primary's hourly summaries to a replica, so that it knows the usual load after a promotion.

It connects about once an hour, for a moment, and only to the leader that Patroni names.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable, Mapping
from typing import NoReturn

import psycopg

from pgherd_instance.sampler import files
from pgherd_instance.sampler.server import connect
from pgherd_instance.sampler.store import Store

logger = logging.getLogger(__name__)

INTERVAL = 600.0
_OPTIONS = "-c search_path=pg_catalog -c statement_timeout=5s"
_SUMMARIES = """
SELECT name, pg_read_binary_file(current_setting('data_directory') || '/../insight/' || name, 0, 1000000, true)
FROM unnest(%s::text[]) AS name
"""


def run(store: Store, login: Callable[[], Mapping[str, str]]) -> NoReturn:
    """``login`` returns the superuser's current libpq keywords."""
    while True:
        time.sleep(INTERVAL)
        try:
            copy(store, login(), time.time())
        except (psycopg.Error, OSError) as error:
            logger.info("cannot copy the usual load from the primary: %s", str(error).partition("\n")[0])


def copy(store: Store, login: Mapping[str, str], now: float) -> None:
    """Fetch the missing summaries, unless the last hour is known. Raises psycopg.Error and OSError."""
    leader, missing = files.read_cluster(store.recent).leader, store.missing_summaries(now)
    if not (leader and missing):
        return
    with contextlib.closing(connect({**login, **leader}, _OPTIONS)) as connection:
        summaries = connection.execute(_SUMMARIES, [missing]).fetchall()
    for name, content in summaries:
        if content:
            store.write_inherited(name, content)
