"""The team's application: an ordinary role that writes ten rows per second and reads its Secret at each login."""

from __future__ import annotations

import base64
import threading
import time
from dataclasses import dataclass, replace
from typing import Any

import psycopg
import urllib3

from tests.support.platform.clusters import IMPATIENT, Cluster
from tests.support.platform.platforms import ApiRefusal, eventually
from tests.system.e2e.interruptions.writer import MESSAGE
from tests.system.random_user import auditor
from tests.system.random_user.ledger import Ledger, Write

ROLE = DATABASE = "shop"
PRICES = 100
SCHEMA = f"""
CREATE TABLE orders (id bigserial PRIMARY KEY, number bigint NOT NULL);
CREATE TABLE prices (id serial PRIMARY KEY, amount int);
INSERT INTO prices (amount) SELECT generate_series(1, {PRICES});
{auditor.TABLE};
"""
"""The sequence of ``orders`` causes a duplicate key if an operation leaves it behind the table."""
INSERT = f"""
INSERT INTO orders (number) VALUES (%s)
RETURNING xmin::text::bigint, (SELECT system_identifier FROM pg_control_system()), {MESSAGE}
"""
PAUSE = 0.1


@dataclass(frozen=True)
class Route:
    """How the application reaches a cluster. ``service`` is the suffix of the Service's name."""

    cluster: Cluster
    secret_template: str
    service: str = ""
    role: str = ROLE

    @property
    def secret(self) -> str:
        return self.secret_template.format(
            username=self.role, cluster=self.cluster.name, tprkind="postgresql", tprgroup="acid.zalan.do"
        )

    def login(self) -> dict[str, str]:
        data = self.cluster.api.get(f"{self.cluster.core}/secrets/{self.secret}")["data"]
        user, password = (base64.b64decode(data[key]).decode() for key in ("username", "password"))
        return {"user": user, "password": password}

    def connect(self) -> psycopg.Connection[Any]:
        host = self.cluster.service_address(self.service)
        options = {**self.login(), **IMPATIENT, "connect_timeout": 10}
        return psycopg.connect(host=host, dbname=DATABASE, autocommit=True, prepare_threshold=None, **options)

    def ask(self, query: str) -> Any:
        """Return the first value of the result."""
        with self.connect() as session:
            return session.execute(query).fetchall()[0][0]

    def rows(self) -> set[int]:
        with self.connect() as session:
            return {number for (number,) in session.execute("SELECT number FROM orders")}

    def to(self, cluster: Cluster) -> Route:
        """Return the direct route to another cluster."""
        return replace(self, cluster=cluster, service="")


class Application:
    """Writes while the block runs, and reconnects when ``route`` changes.

    ``errors`` are failures that an application must expect. ``defects`` must never occur.
    """

    def __init__(self, route: Route) -> None:
        self.route, self.ledger = route, Ledger()
        self.errors: list[str] = []
        self.defects: list[str] = []
        self._number = 0
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Application:
        with eventually(self.route.connect, "the application can log in") as session:
            session.execute(SCHEMA)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(10)

    def wait_for_write(self, after: float = 0) -> None:
        """Wait for the acknowledgement of a row that is sent after now, and after the Unix time ``after``."""
        since, writes = max(after, time.time()), self.ledger.writes
        try:
            eventually(lambda: writes and writes[max(writes.copy())].sent > since, "the application writes")
        except AssertionError as failure:
            raise AssertionError(f"{failure}; its last errors: {self.errors[-2:]}") from None

    def _run(self) -> None:
        while not self._stop.wait(PAUSE):
            try:
                self._write(self.route)
            except psycopg.IntegrityError as error:
                self.defects.append(str(error).strip())
            except (psycopg.Error, ApiRefusal, urllib3.exceptions.HTTPError) as error:
                self.errors.append(str(error).strip())
                self._stop.wait(3 * PAUSE)

    def _write(self, route: Route) -> None:
        with route.connect() as session:
            while not self._stop.wait(PAUSE) and route is self.route:
                self._number, sent = self._number + 1, time.time()
                ((transaction, data, _),) = session.execute(INSERT, (self._number,))
                self.ledger.writes[self._number] = Write(sent, time.time(), transaction, data)
