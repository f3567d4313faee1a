"""Installs the fixture on a server, changes it while a way runs, and acts as its publisher and its consumers."""

from __future__ import annotations

import re
import secrets
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from tests.support.host.polling import eventually
from tests.system.inventory.inventory import EVENTS, Server
from tests.system.inventory.parts import CHANGES, OWNER, SLOTS, Part

_RECEIVED = "SELECT coalesce(array_agg(id ORDER BY id), '{}') FROM inv_subscriptions.received"
_SLOT_EXISTS = "SELECT FROM pg_replication_slots WHERE slot_name = 'inv_declared' AND confirmed_flush_lsn IS NOT NULL"


@dataclass(frozen=True)
class RefusedChange:
    part: str
    kind: str
    error: str


@dataclass
class Fixture:
    """Some parts, for one server and its copies. The part ``subscriptions`` needs a ``publisher``."""

    parts: Sequence[Part]
    publisher: Server | None = None
    rounds: int = field(default=0, init=False)

    def __contains__(self, name: str) -> bool:
        return any(part.name == name for part in self.parts)

    @property
    def libraries(self) -> list[str]:
        return [part.library for part in self.parts if part.library]

    @property
    def parameters(self) -> dict[str, str]:
        """The parameters that the server needs, for ``postgresql.conf`` or ``spec.postgresql.parameters``."""
        preloaded = {"shared_preload_libraries": ",".join(self.libraries)} if self.libraries else {}
        return {name: value for part in self.parts for name, value in part.parameters.items()} | preloaded

    def declared_slots(self, database: str) -> dict[str, Any]:
        """Return ``spec.patroni.slots``."""
        slot = {"type": "logical", "database": database, "plugin": "test_decoding"}
        return {"inv_declared": slot} if "declared" in self else {}

    def install(self, server: Server, *, has_patroni: bool = True) -> None:
        """Create the parts in an existing database. Without Patroni, create the declared slot too."""
        values = {"database": sql.Identifier(server.database).as_string()}
        if "subscriptions" in self:
            values |= self._publish()
        with server.connect() as session:
            for part in self.parts:
                if part.name != "roles":
                    session.execute(f"CREATE SCHEMA inv_{part.name} AUTHORIZATION {OWNER}".encode())
                session.execute(f"SET search_path = inv_{part.name}".encode())
                for statement in filter(str.strip, re.split(r";$", part.create.format(**values), flags=re.MULTILINE)):
                    session.execute(statement.encode())
                session.execute("RESET ROLE")
            if "declared" in self:
                if not has_patroni:
                    session.execute("SELECT pg_create_logical_replication_slot('inv_declared', 'test_decoding')")
                eventually(lambda: session.execute(_SLOT_EXISTS).rowcount, "the declared slot exists")
        if "subscriptions" in self:
            ready = "SELECT FROM pg_subscription_rel WHERE srsubstate = 'r'"
            with server.connect() as session:
                eventually(lambda: session.execute(ready).rowcount, "the subscription has copied its table")
            self.feed(server)

    def change(self, server: Server, kinds: Collection[str] = CHANGES) -> list[RefusedChange]:
        """Make one round of changes, each in its own transaction. Return those that the server refused."""
        assert set(kinds) <= set(CHANGES)
        self.rounds += 1
        changes = [(part, kind) for part in self.parts for kind in part.changes if kind in kinds]
        refused = []
        with server.connect() as session:
            for part, kind in changes:
                try:
                    with session.transaction():
                        session.execute(f"SET LOCAL search_path = inv_{part.name}".encode())
                        if kind == "ddl as replica":
                            session.execute("SET LOCAL session_replication_role = replica")
                        session.execute(f"{part.changes[kind].format(n=self.rounds)}; RESET ROLE".encode())
                except psycopg.DatabaseError as error:
                    if session.broken:
                        raise
                    refused.append(RefusedChange(part.name, kind, str(error)))
        return refused

    def feed(self, subscriber: Server | None = None) -> None:
        """Insert a row at the publisher. With ``subscriber``, wait until it has all rows that were ever published."""
        assert self.publisher
        with self.publisher.connect() as session:
            session.execute("INSERT INTO inv_subscriptions.received DEFAULT VALUES")
            published = session.execute(_RECEIVED).fetchone()
        if subscriber:
            with subscriber.connect() as session:
                eventually(
                    lambda: session.execute(_RECEIVED).fetchone() == published, f"the subscriber has {published}"
                )

    def consume(self, server: Server) -> dict[str, list[int]]:
        """Read each slot to its end, as its consumer would. Return part → the ids that it delivered."""

        def read(part: str) -> tuple[list[int]]:
            return ([row for (row,) in session.execute(EVENTS.format("get"), {"slot": f"inv_{part}"})],)

        busy = (psycopg.errors.ObjectInUse,)
        with server.connect() as session:
            return {part: eventually(lambda p=part: read(p), ignored=busy)[0] for part in SLOTS if part in self}

    def resume(self, server: Server) -> None:
        """Do what a user does after a restore: create the slots again, enable the subscription, and see it work."""
        with server.connect() as session:
            for part in self.parts:
                if part.name in SLOTS:
                    session.execute(part.create.partition("\n")[2].encode())
            if "declared" in self:
                eventually(lambda: session.execute(_SLOT_EXISTS).rowcount, "the declared slot exists")
            if "subscriptions" in self:
                session.execute("ALTER SUBSCRIPTION inv_subscriptions ENABLE")
                self.feed(server)

    def _publish(self) -> dict[str, str]:
        assert self.publisher, "the part `subscriptions` needs a publisher"
        with self.publisher.connect() as session:
            if not session.execute("SELECT FROM pg_publication WHERE pubname = 'inv_subscriptions'").rowcount:
                session.execute("""
                    CREATE SCHEMA inv_subscriptions;
                    CREATE TABLE inv_subscriptions.received (id serial PRIMARY KEY);
                    INSERT INTO inv_subscriptions.received DEFAULT VALUES;
                    CREATE PUBLICATION inv_subscriptions FOR TABLE inv_subscriptions.received""")
        conninfo = make_conninfo(self.publisher.conninfo, dbname=self.publisher.database)
        return {"publisher": sql.Literal(conninfo).as_string(), "slot": f"inv_subscriptions_{secrets.token_hex(3)}"}
