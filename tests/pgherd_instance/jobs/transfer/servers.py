"""A server that is set up like a managed service, a shop that writes to it, and transfers between real servers."""

from __future__ import annotations

import contextlib
import itertools
import os
import secrets
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg
from msgspec.structs import replace

from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.rows.replication import store_password
from pgherd_instance.jobs.transfer.servers import sides
from pgherd_instance.jobs.transfer.worker.loop import Worker
from pgjobs.transfer import TransferRequest
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import (
    SUPERUSER_PASSWORD,
    UNPRIVILEGED_ID,
    Server,
    running_server,
)

PASSWORD = "s3cret:with@signs"
IN_URL = "s3cret%3Awith%40signs"
LOGICAL = {"wal_level": "logical", "wal_retrieve_retry_interval": "100ms", "log_statement": "ddl"}
SERVICE = f"""
CREATE ROLE cloudsqlsuperuser CREATEDB CREATEROLE; GRANT pg_signal_backend TO cloudsqlsuperuser;
CREATE ROLE cloudsqladmin SUPERUSER LOGIN;
CREATE ROLE master LOGIN CREATEDB CREATEROLE REPLICATION PASSWORD '{PASSWORD}' IN ROLE cloudsqlsuperuser;
"""
SHOP = """
CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL, ratio float8 DEFAULT random());
INSERT INTO accounts SELECT n, 0 FROM generate_series(1, 50) n;
CREATE TABLE orders (id bigserial PRIMARY KEY, number int NOT NULL UNIQUE, account int REFERENCES accounts,
                     at timestamptz DEFAULT now());
CREATE INDEX ON orders (account);
CREATE TABLE audit (number int, detail json);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
  $$BEGIN INSERT INTO public.audit VALUES (NEW.number, '{}'); RETURN NULL; END$$;
CREATE TRIGGER note AFTER INSERT ON orders FOR EACH ROW EXECUTE PROCEDURE note();
"""
# Like spatial_ref_sys of PostGIS: the extension owns the table, and the rows are the user's.
EXTENSION_TABLE = """
CREATE EXTENSION IF NOT EXISTS citext; CREATE TABLE grids (id int PRIMARY KEY); ALTER EXTENSION citext ADD TABLE grids;
UPDATE pg_extension SET extconfig = ARRAY['grids'::regclass::oid], extcondition = ARRAY[''] WHERE extname = 'citext'
"""


def connect(server: Server, database: str = "postgres", user: str = "postgres") -> psycopg.Connection[Any]:
    password = SUPERUSER_PASSWORD.reveal() if user == "postgres" else PASSWORD
    return psycopg.connect(
        host=server.host, port=server.port, user=user, password=password, dbname=database, autocommit=True
    )


def run(server: Server, database: str, statements: str, user: str = "postgres") -> Any:
    """Run the statements, and return the rows of the first if it has any."""
    with connect(server, database, user) as session:
        cursor = session.execute(statements.encode())
        return cursor.fetchall() if cursor.description else None


@contextlib.contextmanager
def managed(major: int, programs: Path | None = None, **settings: str) -> Iterator[Server]:
    """Run a server whose administrator ``master`` is no superuser, with the roles of Cloud SQL."""
    with running_server(major, {**LOGICAL, **settings}, login="md5", programs=programs) as server:
        run(server, "postgres", SERVICE + f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'; GRANT app TO master")
        if major >= 16:
            run(server, "postgres", "GRANT pg_create_subscription TO cloudsqlsuperuser")
            run(server, "postgres", "GRANT SET ON PARAMETER session_replication_role TO cloudsqlsuperuser")
        yield server


@contextlib.contextmanager
def cluster(major: int = 18, programs: Path | None = None, **settings: str) -> Iterator[Server]:
    """Run a server in the place of a pgherd primary. Its role ``app`` has the password of the source's."""
    with running_server(major, {**LOGICAL, **settings}, login="md5", programs=programs) as server:
        run(server, "postgres", f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'")
        yield server


def new_shop(server: Server, more: str = "") -> str:
    """Create a database of ``app``, and return its name."""
    name = f"shop_{secrets.token_hex(3)}"
    run(server, "postgres", f"CREATE DATABASE {name} OWNER app")
    run(server, name, SHOP + more, "app")
    return name


@dataclass
class Move:
    """A transfer between ``local`` and ``remote``. Each call of :meth:`reach` starts a new worker."""

    local: Server
    remote: Server
    directory: Path
    request: TransferRequest
    reports: list[Report] = field(default_factory=list)

    @classmethod
    def of(cls, local: Server, remote: Server, directory: Path, *databases: str, **options: Any) -> Move:
        url = f"postgresql://master:{IN_URL}@{remote.host}:{remote.port}/postgres"
        address = f"{local.host}:{local.port}"
        request = TransferRequest(id=secrets.token_hex(4), url=url, databases=databases, address=address, **options)
        return cls(local, remote, directory, request)

    def transfer(self, **changes: Any) -> sides.Transfer:
        self.request = request = replace(self.request, **changes)
        programs = self.local.programs
        login = {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal()}
        libpq = {"host": self.local.host, "port": str(self.local.port), **login}
        local = sides.Server(libpq, request.name, programs, is_local=True)
        transfer = sides.Transfer(request, local, sides.Server.of_url(request, programs), self.directory)
        store_password(transfer)
        if os.getuid() == 0:
            os.chown(self.directory / "pgpass", UNPRIVILEGED_ID, UNPRIVILEGED_ID)
        return transfer

    def reach(self, phase: str, **changes: Any) -> str:
        """Work until the phase is reported, and return its message."""
        transfer = self.transfer(**changes)
        workers = [Worker(transfer, self.reports.append)]

        def reached() -> bool:
            self.reports.append(report := workers[-1].round())
            if report.phase == "refused" != phase and "holds a lock" in report.message:
                # On a slow machine, a client's transaction can outlast the lock timeout. A user would ask again.
                workers[-1].close()
                workers.append(Worker(transfer, self.reports.append))
                return False
            assert report.phase in (phase, "copy", "compare", "interrupted", "ready"), report
            assert [one.phase for one in self.reports[-20:]].count("interrupted") < 10, report
            return report.phase == phase

        try:
            eventually(reached, f"the phase is {phase}")
        finally:
            workers[-1].close()
        return self.reports[-1].message

    def until(self, text: str) -> bool:
        """Work until a report contains the text."""
        seen: list[Report] = []
        with contextlib.closing(Worker(self.transfer(), seen.append)) as worker:
            eventually(lambda: text in str([worker.round(), seen]), f"a report says: {text}")
        return True


class Shop:
    """A client that writes to whichever server accepts it. Like some drivers, it overrides the read-only default."""

    def __init__(self, database: str, *servers: Server, first: int = 0) -> None:
        self.acknowledged: set[int] = set()
        self._database, self._servers, self._first = database, servers, first
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Shop:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()

    def progress(self) -> None:
        before = len(self.acknowledged)
        eventually(lambda: len(self.acknowledged) > before + 5, "the shop writes")

    def _run(self) -> None:
        numbers = itertools.count(self._first)
        for server in itertools.cycle(self._servers):
            with contextlib.suppress(psycopg.Error), connect(server, self._database, "app") as session:
                session.read_only = False
                while not self._stopped.wait(0.03):
                    number = next(numbers)
                    with session.transaction():
                        session.execute(
                            "INSERT INTO orders (number, account) VALUES (%s, %s)", (number, number % 50 + 1)
                        )
                        session.execute("UPDATE accounts SET balance = balance + 1 WHERE id = %s", (number % 50 + 1,))
                    self.acknowledged.add(number)
            if self._stopped.wait(0.05):
                return

    def assert_complete(self, server: Server) -> None:
        """Every acknowledged order exists once, with one audit row and its effect on a balance."""
        with connect(server, self._database, "app") as session:
            orders = session.execute("SELECT number FROM orders ORDER BY 1").fetchall()
            assert self.acknowledged <= {number for (number,) in orders}
            assert session.execute("SELECT number FROM audit ORDER BY 1").fetchall() == orders
            assert session.execute("SELECT sum(balance) FROM accounts").fetchall() == [(len(orders),)]


def traces(server: Server, database: str) -> list[str]:
    """Return what a transfer has left in a database."""
    query = """
    SELECT slot_name::text FROM pg_replication_slots WHERE database = current_database()
    UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT nspname FROM pg_namespace WHERE nspname ~ '^pgherd'
    UNION ALL SELECT subname FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid
    WHERE datname = current_database()
    UNION ALL SELECT 'read-only' WHERE current_setting('default_transaction_read_only')::bool"""
    return sorted(name for (name,) in run(server, database, query))
