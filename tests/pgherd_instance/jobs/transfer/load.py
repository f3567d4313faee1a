"""Databases of many tables, and measurements of what a transfer costs a server. The benchmarks use them too."""

from __future__ import annotations

import itertools
import re

from tests.pgherd_instance.jobs.transfer.servers import connect, run
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server

LOGGED = {"log_connections": "on", "log_disconnections": "on", "log_statement": "none"}
"""Settings of a server whose connections are counted."""
TABLE = "CREATE TABLE t{0} (id int PRIMARY KEY, word text); INSERT INTO t{0} VALUES (1, 'one'), (2, 'two');"
OTHERS = "SELECT 1 FROM pg_stat_activity WHERE datname = '{}' AND backend_type = 'client backend'"


def for_databases(count: int) -> dict[str, str]:
    """Return the settings for that many databases. Only slots and origins grow with them."""
    return {**LOGGED, "max_replication_slots": str(count + 4)}


def with_tables(server: Server, name: str, count: int) -> str:
    """Create a database of ``app`` with small tables, and return its name."""
    run(server, "postgres", f"CREATE DATABASE {name} OWNER app")
    for start in range(0, count, 500):
        with connect(server, name, "app") as session:
            session.execute("".join(map(TABLE.format, range(start, min(count, start + 500)))).encode())
    return name


def blocks_read(server: Server, database: str) -> int:
    """Return the blocks that were read in the database, once its sessions have ended and so reported them."""
    eventually(lambda: not run(server, "postgres", OTHERS.format(database)), f"the sessions in {database} end")
    query = f"SELECT blks_hit + blks_read FROM pg_stat_database WHERE datname = '{database}'"
    return int(run(server, "postgres", query)[0][0])


def connections(server: Server, since: int = 0) -> tuple[int, int]:
    """Return the most connections at one time, and all logins, from the log after that many bytes."""
    events = re.findall(rb"LOG:  (?:replication )?(connection authorized|disconnection):", server.log.read_bytes())
    earlier = len(re.findall(rb"connection authorized:|LOG:  disconnection:", server.log.read_bytes()[:since]))
    open_ones = list(itertools.accumulate(-1 if event == b"disconnection" else 1 for event in events))
    return max(open_ones[earlier:], default=0), events[earlier:].count(b"connection authorized")
