"""An application that writes slowly, logs in again and again, and records each pause."""

from __future__ import annotations

import itertools
import threading
import time
from dataclasses import dataclass, field

import psycopg
from psycopg.conninfo import make_conninfo

from tests.support.platform.clusters import IMPATIENT, Cluster
from tests.support.platform.platforms import eventually

INTERVAL = 0.25
WRITES_PER_LOGIN = 8
"""A session that stays open would not notice broken access rules or certificates."""


@dataclass(frozen=True)
class Commit:
    """An acknowledged row. ``pause`` is the time since the previous one, and ``error`` the first failure in it."""

    number: int
    pause: float
    error: str


@dataclass
class Client:
    """Writes through the Service with this suffix."""

    cluster: Cluster
    user: str
    database: str
    suffix: str = ""
    commits: list[Commit] = field(default_factory=list)
    error: str = ""
    """The first failure since the last commit."""

    def __enter__(self) -> Client:
        self._login = make_conninfo(
            host=self.cluster.service_address(self.suffix),
            user=self.user,
            password=self.cluster.password(self.user),
            dbname=self.database,
            sslmode="require",
            connect_timeout=10,
            **IMPATIENT,
        )
        with eventually(self._connect, "the application logs in") as session:
            session.execute("DROP TABLE IF EXISTS swept; CREATE TABLE swept (number bigint PRIMARY KEY)")
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(60)

    def lost(self) -> set[int]:
        """Return the acknowledged rows that are missing."""
        acknowledged = {commit.number for commit in list(self.commits)}
        with self._connect() as session:
            return acknowledged - {number for (number,) in session.execute("SELECT number FROM swept")}

    def _connect(self) -> psycopg.Connection:
        return psycopg.connect(self._login, autocommit=True, prepare_threshold=None)

    def _run(self) -> None:
        numbers, previous = itertools.count(), time.monotonic()
        while not self._stop.is_set():
            try:
                with self._connect() as session:
                    for number in itertools.islice(numbers, WRITES_PER_LOGIN):
                        session.execute("INSERT INTO swept VALUES (%s)", (number,))
                        self.commits.append(Commit(number, time.monotonic() - previous, self.error))
                        self.error = ""
                        if self._stop.wait(INTERVAL):
                            return
                        previous = time.monotonic()
            except psycopg.Error as error:
                self.error = self.error or str(error).strip()
                self._stop.wait(INTERVAL)
