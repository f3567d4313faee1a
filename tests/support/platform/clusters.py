"""A cluster under test, as its users see it: the resource, the members and the database."""

from __future__ import annotations

import base64
import re
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, LiteralString

import psycopg
import urllib3
import yaml
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd.history.ledger import Entry
from pgherd.history.pages import history_of, load
from pgjobs.keys import DELETION_CONFIRMED
from tests.support.kube.api_client import Api, eventually, url_host

QUICK = {"ttl": 20, "loop_wait": 2, "retry_timeout": 5}
"""Patroni loops every 2 s instead of 10 s. A dead primary is replaced after 20 s, which is Patroni's minimum.
Without failsafe mode, a primary steps down 4 s after the API server becomes unreachable.
"""

ROUTED_WITHIN = 10.0
ROUTE_SAMPLES = 12
"""Each connection to a Service passes a random node. This many almost certainly pass both."""
SYNCHRONOUS = {"synchronous_mode": True}
CONFIRMING = ("sync_standby", "quorum_standby")
"""Roles of members for which commits wait."""


def manifest(name: str, **spec: Any) -> dict[str, Any]:
    """Return a small, asynchronous cluster of two members with short timings. ``patroni=None`` omits those settings."""
    patroni = spec.pop("patroni", {})
    settings = {} if patroni is None else {"patroni": {**QUICK, "synchronous_mode": False, **patroni}}
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": name},
        "spec": {
            "teamId": "acid",
            "volume": {"size": "1Gi"},
            "numberOfInstances": 2,
            "users": {"zalando": ["superuser", "createdb"], "foo_user": []},
            "databases": {"foo": "zalando"},
            "postgresql": {"version": "18"},
            **spec,
            **settings,
        },
    }


def plain(name: str, **spec: Any) -> dict[str, Any]:
    """Return the README's manifest, which says nothing about safety."""
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": name},
        "spec": {
            "teamId": "acid",
            "numberOfInstances": 2,
            "volume": {"size": "1Gi"},
            "users": {"shop": []},
            "databases": {"shop": "shop"},
            "postgresql": {"version": "18"},
            **spec,
        },
    }


def example(name: str) -> dict[str, Any]:
    """The spec of a manifest in ``examples``."""
    file = Path(__file__).resolve().parents[3] / f"examples/{name}.yaml"
    spec: dict[str, Any] = yaml.safe_load(file.read_text())["spec"]
    return spec


@dataclass
class Cluster:
    api: Api
    name: str

    @property
    def path(self) -> str:
        return f"{self.resources}/{self.name}"

    @property
    def resources(self) -> str:
        return f"{self.api.root('acid.zalan.do/v1')}/postgresqls"

    @property
    def core(self) -> str:
        return self.api.root()

    def create(self, **spec: Any) -> Cluster:
        self.api.call("POST", self.resources, manifest(self.name, **spec))
        return self

    def change(self, **spec: Any) -> None:
        self.api.merge(self.path, {"spec": spec})

    def destroy(self) -> None:
        """Delete the cluster with its data, whatever the operator's options are."""
        self.annotate(DELETION_CONFIRMED, self.resource["metadata"]["uid"])
        self.api.call("DELETE", self.path)

    def annotate(self, name: str, value: str | None) -> None:
        self.api.merge(self.path, {"metadata": {"annotations": {name: value}}})

    @property
    def resource(self) -> Any:
        return self.api.get(self.path)

    @property
    def summary(self) -> str:
        return str(self.resource.get("status", {}).get("PostgresClusterStatus", ""))

    def condition(self, kind: str) -> Mapping[str, str]:
        conditions = self.resource.get("status", {}).get("conditions", [])
        return next((one for one in conditions if one["type"] == kind), {})

    def settled(self) -> bool:
        """True if the operator has seen the current generation and has nothing left to do."""
        resource = self.resource
        status = resource.get("status", {})
        states = {one["type"]: one["status"] for one in status.get("conditions", [])}
        return (
            status.get("PostgresClusterStatus") == "Running"
            and status.get("observedGeneration") == resource["metadata"]["generation"]
            and states.get("Ready") == "True"
            and states.get("Progressing") == "False"
            and states.get("Degraded") == "False"
        )

    def wait_settled(self, members: int | None = None) -> None:
        """Wait for a settled status, and for the facts that can follow it: replication and the Service's routes."""

        def done() -> bool:
            return self.settled() and (members is None or len(self.pods()) == members) and self.replicates()

        try:
            eventually(done, f"{self.name} is as wanted, of {members or 'as many'} members")
        except AssertionError as error:
            states = {name: pod["status"].get("containerStatuses") for name, pod in self.pods().items()}
            patroni = {name: self.patroni(name) for name in states}
            raise AssertionError(f"{error}\n{self.resource.get('status')}\n{states}\n{patroni}") from None
        if self.pods():
            self.wait_routed()

    def wait_for_evidence(self) -> None:
        """Wait for the members' first reports, which follow a settled status and change it once more."""
        eventually(
            lambda: all(one["reason"] != "Unknown" for one in self.resource["status"]["conditions"]),
            f"each condition of {self.name} has its evidence",
        )

    def replicates(self) -> bool:
        """True if each member says that it holds the leader lock or streams. The status and the store can be older."""
        answers = [self.patroni(pod, "patroni") or {} for pod in self.pods()]
        if any(answer.get("role") == "standby_leader" for answer in answers):
            return True  # Its replicas may follow the archive instead.
        return all(
            not answer.get("cluster_unlocked")
            and (answer.get("role") in ("primary", "master") or answer.get("replication_state") == "streaming")
            for answer in answers
        )

    def pods(self) -> dict[str, Any]:
        """Return the members' pods, without those of poolers and jobs."""
        pods = self.children("pods")
        return {name: pod for name, pod in pods.items() if re.fullmatch(rf"{re.escape(self.name)}-\d+", name)}

    def uids(self) -> dict[str, str]:
        """Return pod name → UID."""
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()}

    def primary(self) -> str:
        """Return the name of the pod that Patroni labels master."""
        leaders = [
            name for name, pod in self.pods().items() if pod["metadata"].get("labels", {}).get("spilo-role") == "master"
        ]
        return leaders[0] if len(leaders) == 1 else ""

    def replicas(self) -> list[str]:
        primary = self.primary()
        return sorted(name for name in self.pods() if name != primary)

    def patroni(self, pod: str, path: str = "cluster") -> Any:
        """Return the response of Patroni's REST API in a pod, or None if it does not answer."""
        address = self.pods()[pod]["status"].get("podIP", "")
        try:
            return self.api.pool.request("GET", f"http://{url_host(address)}:8008/{path}", timeout=5.0).json()
        except (urllib3.exceptions.HTTPError, ValueError):
            return None

    def synchronous(self) -> bool:
        """True once Patroni names a synchronous standby. Only then is a failover possible, and it loses nothing."""
        primary = self.primary()
        known = self.patroni(primary) if primary else None
        return known is not None and any(one["role"] in CONFIRMING for one in known["members"])

    def healthy(self) -> bool:
        """True for two up-to-date members with a synchronous replica, so that losing either loses no row."""
        return len(self.pods()) == 2 and self.settled() and self.synchronous() and self.replicates()

    def children(self, plural: str, group: str = "v1") -> dict[str, Any]:
        found = self.api.get(f"{self.api.root(group)}/{plural}?labelSelector=cluster-name%3D{self.name}")["items"]
        return {one["metadata"]["name"]: one for one in found}

    def history(self) -> tuple[Entry, ...]:
        """Return the newest entries of the operator's history."""
        return load(self.api.get(f"{self.core}/configmaps/{history_of(self.name)}")["data"]).entries

    def password(self, role: str) -> str:
        name = f"{role.replace('_', '-')}.{self.name}.credentials.postgresql.acid.zalan.do"
        secret = self.api.get(f"{self.core}/secrets/{name}")
        return base64.b64decode(secret["data"]["password"]).decode()

    def service_address(self, suffix: str = "") -> str:
        """Return the address of the master Service, or with ``-repl`` of the replica Service."""
        return str(self.api.get(f"{self.core}/services/{self.name}{suffix}")["spec"]["clusterIP"])

    def wait_routed(self, suffix: str = "") -> None:
        """Wait until every node routes this Service. Clients that do not use :meth:`connect` need this."""
        address = self.service_address(suffix)

        def accepts() -> bool:
            try:
                socket.create_connection((address, 5432), timeout=10).close()
            except OSError:
                return False
            return True

        eventually(lambda: all(accepts() for _ in range(ROUTE_SAMPLES)), f"{self.name}{suffix} accepts connections")

    def wait_healthy(self) -> None:
        """Wait until :meth:`healthy`, and until no node still routes the Service to a previous primary."""
        eventually(self.healthy, f"{self.name} is healthy")
        eventually(
            lambda: not any(self.ask("SELECT pg_is_in_recovery()") for _ in range(ROUTE_SAMPLES)),
            f"every node routes {self.name} to its primary",
        )

    def connect(self, host: str = "", *, database: str = "postgres", user: str = "postgres") -> psycopg.Connection[Any]:
        """Connect through the master Service, or to one address.

        kube-proxy routes a Service's address some seconds after it has endpoints. While only one node does, a
        connection can take different ways there and back, and is reset.
        """
        login = {"host": host or self.service_address(), "user": user, "password": self.password(user)}
        deadline = time.monotonic() + ROUTED_WITHIN
        while True:
            try:
                return psycopg.connect(make_conninfo("", **login), dbname=database, connect_timeout=10, autocommit=True)
            except psycopg.OperationalError as error:
                is_reset = not host and "server closed the connection unexpectedly" in str(error)
                if not (is_reset or "Network is unreachable" in str(error)) or time.monotonic() > deadline:
                    raise
            time.sleep(0.1)

    def ask(self, query: str, host: str = "", **where: str) -> Any:
        """Return the first column of the first row."""
        with self.connect(host, **where) as session:
            row = session.execute(query).fetchone()
        return row[0] if row else None

    def timeline(self, host: str = "") -> int:
        """Return the primary's timeline. The control file has a new one only after the next checkpoint."""
        return int(self.ask("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)", host), 16)

    def writable(self, pod: str) -> bool:
        """True if a client that reaches this pod could write there now."""
        address = self.pods()[pod]["status"].get("podIP", "")
        try:
            return self.ask("SELECT NOT pg_is_in_recovery()", address) is True
        except psycopg.OperationalError:
            return False


IMPATIENT = {"keepalives_idle": 5, "keepalives_interval": 2, "keepalives_count": 3, "tcp_user_timeout": 10_000}
"""Connection options that detect a dead server quickly. There is no statement timeout, because a commit that is
cancelled while it waits for the synchronous replica is still acknowledged, with a warning.
"""


class TimedRows(set[int]):
    """Rows with the time of their acknowledgement."""

    def __init__(self) -> None:
        super().__init__()
        self.times: dict[int, float] = {}

    def add(self, row: int) -> None:
        self.times[row] = time.time()
        super().add(row)

    def seconds_lost(self, found: set[int]) -> float:
        """Return the time after the last row that was found. Fail if an earlier row is missing."""
        newest = max(self & found)
        assert all(row > newest for row in self - found), "only the newest rows may be missing"
        return max(self.times.values()) - self.times[newest]


@dataclass
class Writer:
    """A client that writes, records acknowledged rows and always reconnects.

    It connects through the Service, or to one address while that is the primary. ``enter`` first moves it into another
    network.
    """

    cluster: Cluster
    address: str = ""
    table: str = "written"
    enter: Callable[[], None] | None = None
    acknowledged: set[int] = field(default_factory=set)
    errors: list[str] = field(default_factory=list)

    def __enter__(self) -> Writer:
        with eventually(lambda: self.cluster.connect(self.address), "a client gets in") as session:
            session.execute(self._sql("CREATE TABLE IF NOT EXISTS {} (number bigint PRIMARY KEY)"))
            last = session.execute(self._sql("SELECT coalesce(max(number), 0) FROM {}")).fetchone()
            self._last = int(last[0]) if last else 0
        self._address = self.address or self.cluster.service_address()
        self._password = self.cluster.password("postgres")
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(60)

    def progress(self, rows: int = 20) -> None:
        """Wait until this many more rows are acknowledged."""
        target = len(self.acknowledged) + rows
        try:
            eventually(lambda: len(self.acknowledged) >= target, f"{rows} more rows are written")
        except AssertionError as failure:
            where = "".join(traceback.format_stack(sys._current_frames()[self._thread.ident or 0]))
            failure.add_note(f"errors of the writer: {self.errors[-5:]}; it is at\n{where}")
            raise

    def lost(self) -> set[int]:
        """Return the acknowledged rows that are missing."""
        acknowledged = set(self.acknowledged)  # before the query, which may miss later rows
        # Just after a failover, a node can still route the Service to the dead primary.
        with eventually(self.cluster.connect, "a client gets in") as session:
            found = {row[0] for row in session.execute(self._sql("SELECT number FROM {}"))}
        return acknowledged - found

    def _sql(self, text: LiteralString) -> sql.Composed:
        return sql.SQL(text).format(sql.Identifier(self.table))

    def _run(self) -> None:
        if self.enter:
            self.enter()
        number, insert = self._last, self._sql("INSERT INTO {} VALUES (%s)")
        while not self._stop.is_set():
            try:
                with psycopg.connect(
                    host=self._address,
                    dbname="postgres",
                    user="postgres",
                    password=self._password,
                    connect_timeout=5,
                    autocommit=True,
                    **IMPATIENT,
                ) as session:
                    while not self._stop.is_set():
                        number += 1
                        session.execute(insert, (number,))
                        self.acknowledged.add(number)
                        self._stop.wait(0.01)
            except psycopg.Error as error:
                self.errors.append(str(error).strip())
                self._stop.wait(0.1)
