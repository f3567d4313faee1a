"""The application. It writes to every server that lets it, so a second primary cannot hide behind a Service."""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import psycopg
import urllib3

from tests.support.kube.api_client import ApiRefusal, eventually
from tests.support.platform.clusters import IMPATIENT, Cluster

OWNER = {"user": "shop_owner_user", "database": "shop"}
PAUSE, RETRY = 0.05, 0.3
"""Seconds between two writes, and between two attempts on a server that takes none."""
MARK = "judged row"
MESSAGE = f"pg_logical_emit_message(true, 'judge', '{MARK} ' || number || ' in ' || pg_current_xact_id() || ';')"
"""Puts a row's number and transaction into the WAL as plain text (:mod:`.survivors`)."""
WRITE = f"INSERT INTO judged VALUES (%s) RETURNING {MESSAGE}"
DATA = "SELECT system_identifier FROM pg_control_system() WHERE NOT pg_is_in_recovery()"
UNREACHABLE = (psycopg.Error, ApiRefusal, urllib3.exceptions.HTTPError, KeyError)


@dataclass(frozen=True)
class Write:
    """An acknowledged commit. ``data`` is the server's system identifier, and the times are Unix times."""

    row: int
    member: str
    session: int
    data: int
    sent: float
    acknowledged: float


def overlap(writes: Sequence[Write]) -> tuple[Write, Write] | None:
    """Return writes of two members that were writable at once, or None.

    A demotion ends all sessions. So a member was writable from the first write of a session to the last.
    """
    sessions: dict[int, tuple[Write, Write]] = {}
    for write in writes:
        sessions[write.session] = sessions.get(write.session, (write, write))[0], write
    for (first, last), other in itertools.product(sessions.values(), writes):
        if other.member != first.member and first.acknowledged < other.sent and other.acknowledged < last.sent:
            return last, other
    return None


def rows_in(cluster: Cluster, address: str = "") -> set[int]:
    """Return the rows in the cluster's leader, or in the member at this address."""
    return set(cluster.ask("SELECT array_agg(number) FROM judged", address, database=OWNER["database"]) or ())


class Writer:
    """Has one session with each member of the clusters. Rows are numbered in the order in which they are sent."""

    def __init__(self, clusters: Sequence[Cluster]) -> None:
        self.writes: list[Write] = []
        self._clusters = clusters
        self._rows, self._sessions = itertools.count(1), itertools.count(1)
        self._stop = threading.Event()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with eventually(lambda: self._clusters[0].connect(**OWNER), "the application logs in") as session:
            session.execute("CREATE TABLE judged (number bigint PRIMARY KEY)")
        threading.Thread(target=self._find_members, daemon=True).start()
        try:
            yield
        finally:
            self._stop.set()

    def since(self, moment: float) -> list[Write]:
        """Return the writes that were sent after this time."""
        return [write for write in self.writes.copy() if write.sent > moment]

    def progress(self, rows: int) -> None:
        """Wait until this many more rows are acknowledged."""
        target = len(self.writes) + rows
        eventually(lambda: len(self.writes) >= target, f"{rows} more rows are written")

    def _find_members(self) -> None:
        members: set[str] = set()
        while not self._stop.wait(1.0):
            for cluster in self._clusters:
                with contextlib.suppress(*UNREACHABLE):
                    for member in cluster.pods().keys() - members:
                        members.add(member)
                        threading.Thread(target=self._keep_writing, args=(cluster, member), daemon=True).start()

    def _keep_writing(self, cluster: Cluster, member: str) -> None:
        while not self._stop.wait(RETRY):
            with contextlib.suppress(*UNREACHABLE), self._connect(cluster, member) as session:
                self._write(session, member)

    def _connect(self, cluster: Cluster, member: str) -> psycopg.Connection:
        address = cluster.api.get(f"{cluster.core}/pods/{member}")["status"]["podIP"]
        login = {"user": OWNER["user"], "password": cluster.password(OWNER["user"]), "dbname": OWNER["database"]}
        return psycopg.connect(host=address, connect_timeout=5, autocommit=True, **login, **IMPATIENT)

    def _write(self, session: psycopg.Connection, member: str) -> None:
        """Wait until the server is a primary, and write until the session fails."""
        while not (data := session.execute(DATA).fetchone()):
            if self._stop.wait(RETRY):
                return
        number = next(self._sessions)
        while not self._stop.wait(PAUSE):
            row, sent = next(self._rows), time.time()
            session.execute(WRITE, (row,))
            self.writes.append(Write(row, member, number, data[0], sent, time.time()))
