"""Clients that connect through a pooler."""

from __future__ import annotations

import contextlib
import threading
from typing import Any

import psycopg

from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually

TRANSACTIONS = {"mode": "transaction"}
"""The pooler's mode in which clients stay connected while the primary changes."""


def login(cluster: Cluster, service: str, password: str = "", timeout: int = 10) -> psycopg.Connection[Any]:
    """Connect as the application's user through a pooler's Service, which requires TLS."""
    return psycopg.connect(
        host=cluster.service_address(service),
        user="app_user",
        password=password or cluster.password("app_user"),
        dbname="app",
        sslmode="require",
        connect_timeout=timeout,
        autocommit=True,
    )


def answer(cluster: Cluster, service: str) -> Any:
    """Return the session's user and whether a replica answers, or None if the login fails."""
    try:
        with login(cluster, service) as session:
            return session.execute("SELECT current_user::text, pg_is_in_recovery()").fetchone()
    except psycopg.OperationalError:
        return None


def no_client_notices_a_switchover(cluster: Cluster) -> None:
    """Four clients of the primary's pooler, in transaction mode, get no error."""
    previous = cluster.primary()
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(cluster)) for _ in range(4)]
        for client in clients:
            client.progress()
        assert ask(cluster, "Switchover", "unnoticed")["phase"] == "Succeeded"
        for client in clients:
            client.progress()
    assert cluster.primary() != previous
    assert [error for client in clients for error in client.errors] == []


class Client:
    """One session through the pooler that runs write transactions continuously."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster, self._stop = cluster, threading.Event()
        self.done, self.errors = 0, list[str]()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Client:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(60)

    def progress(self) -> None:
        """Wait until more transactions are done, or one failed."""
        before = self.done
        eventually(lambda: self.done > before + 5 or self.errors, "transactions go on")

    def _run(self) -> None:
        try:
            with login(self._cluster, "-pooler") as session:
                while not self._stop.wait(0.005):
                    with session.transaction():
                        session.execute("SELECT pg_current_xact_id()")
                    self.done += 1
        except psycopg.Error as error:
            self.errors.append(str(error))
