"""Clients that keep one session open, and record how often and for how long they lose it."""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime

import psycopg

from tests.support.platform.clusters import IMPATIENT, Cluster

WRITE, READ = "UPDATE attached SET moment = clock_timestamp()", "SELECT 1"


@dataclass
class Attached:
    """A client of the Service with this ``suffix``: "" for the primary, ``-repl`` for the replicas.

    ``cuts`` counts lost sessions, and ``reasons`` holds their errors. ``used`` counts answered statements. ``pause`` is
    the longest time between two answers, in seconds.
    """

    cluster: Cluster
    statement: str
    suffix: str = ""
    cuts: int = 0
    used: int = 0
    pause: float = 0.0
    reasons: list[str] = field(default_factory=list)
    _stop: threading.Event = field(default_factory=threading.Event)

    def __enter__(self) -> Attached:
        if self.statement == WRITE:
            with self.cluster.connect() as session:
                session.execute("CREATE TABLE IF NOT EXISTS attached AS SELECT clock_timestamp() AS moment")
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(60)

    def _run(self) -> None:
        host, password = self.cluster.service_address(self.suffix), self.cluster.password("postgres")
        where = {"host": host, "dbname": "postgres", "user": "postgres", "password": password, **IMPATIENT}
        answered = time.monotonic()
        while not self._stop.wait(0.1):
            works = False
            try:
                with psycopg.connect(**where, connect_timeout=5, autocommit=True) as session:
                    while not self._stop.wait(0.05):
                        session.execute(self.statement)
                        works, self.used = True, self.used + 1
                        now = time.monotonic()
                        self.pause, answered = max(self.pause, now - answered), now
            except psycopg.Error as error:
                self.cuts += works
                self.reasons.append(f"{datetime.now(UTC):%H:%M:%S.%f} {works=} {str(error).strip()}")
