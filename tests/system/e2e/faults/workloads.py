"""Clients that record their acknowledged commits, and can count the lost ones.

Each has one session at a time, through the cluster's master service, and always reconnects. A transaction without
an answer may or may not be committed.

* **Append** writes rows: each acknowledged one must exist.
* **Bank** moves money between accounts: the sum never changes, and each acknowledged transfer must exist.
* **Register** writes increasing values into one row: a read never returns less than an acknowledged value.
"""

from __future__ import annotations

import random
import threading
import time
from abc import ABC, abstractmethod
from typing import Any

import psycopg

from tests.support.platform.clusters import IMPATIENT, Cluster
from tests.support.platform.platforms import eventually

Session = psycopg.Connection[Any]
ACCOUNTS, EACH = 10, 1000
PAUSE = 0.05


class Workload(ABC):
    """``errors`` are failures that clients must expect. ``broken`` lists results that are wrong in every mode."""

    def __init__(self, cluster: Cluster) -> None:
        self.acknowledged: set[int] = set()
        self.errors: list[str] = []
        self.broken: list[str] = []
        self.longest_gap = 0.0
        """Seconds between two acknowledged commits."""
        self._where = {"host": cluster.service_address(), "password": cluster.password("postgres")}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._number = 0

    @abstractmethod
    def prepare(self, session: Session) -> None:
        """Create the tables."""

    @abstractmethod
    def commit(self, session: Session, number: int) -> None:
        """Commit one transaction. It is acknowledged when this returns."""

    def lost(self, session: Session) -> int:
        """Count the acknowledged commits that are missing.

        A missing table is wrong in every mode, because it was created while all members streamed.
        """
        try:
            return self.missing(session)
        except psycopg.errors.UndefinedTable as error:
            self.broken.append(str(error).splitlines()[0])
            return len(self.acknowledged)

    @abstractmethod
    def missing(self, session: Session) -> int:
        """Count the acknowledged commits whose rows are not in the tables."""

    def __enter__(self) -> Workload:
        with eventually(self._connect, "the client connects") as session:
            self.prepare(session)
        self._last = time.monotonic()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(60)

    def _connect(self) -> Session:
        return psycopg.connect(
            dbname="postgres", user="postgres", connect_timeout=5, autocommit=True, **self._where, **IMPATIENT
        )

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                with self._connect() as session:
                    while not self._stop.wait(PAUSE):
                        self._number += 1
                        self.commit(session, self._number)
                        self.acknowledged.add(self._number)
                        now = time.monotonic()
                        self.longest_gap, self._last = max(self.longest_gap, now - self._last), now
            except psycopg.Error as error:
                self.errors.append(str(error).strip())
                self._stop.wait(0.1)


class Append(Workload):
    def prepare(self, session: Session) -> None:
        session.execute("CREATE TABLE appended (number bigint PRIMARY KEY)")

    def commit(self, session: Session, number: int) -> None:
        session.execute("INSERT INTO appended VALUES (%s)", (number,))

    def missing(self, session: Session) -> int:
        return len(self.acknowledged - {row[0] for row in session.execute("SELECT number FROM appended")})


class Bank(Workload):
    def prepare(self, session: Session) -> None:
        session.execute("CREATE TABLE accounts (name int PRIMARY KEY, balance int)")
        session.execute("INSERT INTO accounts SELECT name, %s FROM generate_series(1, %s) name", (EACH, ACCOUNTS))
        session.execute("CREATE TABLE transfers (number bigint PRIMARY KEY)")

    def commit(self, session: Session, number: int) -> None:
        giver, taker = random.sample(range(1, ACCOUNTS + 1), 2)
        with session.transaction():
            session.execute("UPDATE accounts SET balance = balance - 1 WHERE name = %s", (giver,))
            session.execute("UPDATE accounts SET balance = balance + 1 WHERE name = %s", (taker,))
            session.execute("INSERT INTO transfers VALUES (%s)", (number,))
        self._count(session)

    def _count(self, session: Session) -> None:
        row = session.execute("SELECT sum(balance) FROM accounts").fetchone()
        if row and row[0] != ACCOUNTS * EACH:
            self.broken.append(f"the accounts hold {row[0]} and not {ACCOUNTS * EACH}")

    def missing(self, session: Session) -> int:
        self._count(session)
        return len(self.acknowledged - {row[0] for row in session.execute("SELECT number FROM transfers")})


class Register(Workload):
    """``least`` is the highest value that was acknowledged or read.

    An unanswered write can still arrive later, so a write never replaces a higher value.
    """

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.least = self.went_back = 0

    def prepare(self, session: Session) -> None:
        session.execute("CREATE TABLE register AS SELECT 0::bigint AS value")

    def commit(self, session: Session, number: int) -> None:
        self._read(session)
        session.execute("UPDATE register SET value = %s WHERE value < %s", (number, number))
        self.least = number

    def _read(self, session: Session) -> None:
        row = session.execute("SELECT value FROM register").fetchone()
        value = row[0] if row else -1
        self.went_back += value < self.least
        self.least = value

    def missing(self, session: Session) -> int:
        self._read(session)
        return self.went_back
