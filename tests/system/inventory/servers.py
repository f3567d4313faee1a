"""Connects the judge to the servers and clusters of the tests."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from psycopg.conninfo import make_conninfo

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform
from tests.support.servers import postgresql_server
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, binaries, running_server
from tests.system.inventory.inventory import Server
from tests.system.inventory.parts import LOGICAL

NEWEST = 18
"""The version of the ``pg_dumpall`` that reads all servers."""


def at(database: str, **login: str | int) -> Server:
    """Return the server that these libpq keywords reach. The user is ``postgres`` by default."""
    return Server(make_conninfo("user=postgres connect_timeout=30", **login), database, binaries(NEWEST) / "bin")


def of_server(server: postgresql_server.Server, database: str = "postgres") -> Server:
    return at(database, host=server.host, port=server.port, password=SUPERUSER_PASSWORD.reveal())


def of_cluster(cluster: Cluster, database: str = "shop", *, member: str = "") -> Server:
    """Return a member, by default the present primary. Ask again after a change of primary, or a restart of the pod."""
    address = cluster.pods()[member or cluster.primary()]["status"]["podIP"]
    return at(database, host=address, password=cluster.password("postgres"))


def question(place: Platform, *words: str) -> str:
    """Return all that a command says up to its question. Without a terminal, it ends there and changes nothing."""
    end = subprocess.run(
        [*place.program, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    assert "No terminal to ask on" in " ".join(end.stderr.split()), end.stdout + end.stderr
    return end.stdout + end.stderr


@contextmanager
def publisher(address: str = "127.0.0.1") -> Iterator[Server]:
    """Run a server for the fixture's subscription. For pods, pass their platform's ``own_address``."""
    with running_server(NEWEST, {**LOGICAL, "listen_addresses": address, "log_statement": "none"}) as server:
        yield of_server(server)
