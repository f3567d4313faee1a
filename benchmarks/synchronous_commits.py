"""Throughput with synchronous commits, relative to asynchronous replication.

    .venv/bin/python benchmarks/synchronous_commits.py [ROUNDS]

A plain primary streams to a replica on the same machine and disk, with fsync. pgbench alternates between
``synchronous_commit`` local and on, for 2 s each. A real network adds its round trip to each synchronous commit.
"""

from __future__ import annotations

import os
import re
import statistics
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from psycopg.conninfo import make_conninfo

from tests.support.servers.postgresql_server import (
    SUPERUSER_PASSWORD,
    Server,
    binaries,
    running_replica,
    running_server,
)

MAJOR = 18
SETTINGS = {"fsync": "on", "log_statement": "none", "shared_buffers": "256MB"}
LOGIN = make_conninfo(user="postgres", password=SUPERUSER_PASSWORD.reveal())


def pgbench(server: Server, commit: str, *options: str) -> str:
    target = make_conninfo(LOGIN, host=server.host, port=server.port, options=f"-c synchronous_commit={commit}")
    command = [binaries(MAJOR) / "bin/pgbench", *options, target]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def rate(server: Server, commit: str, clients: int) -> float:
    """Return the transactions per second."""
    output = pgbench(server, commit, "--no-vacuum", "--builtin=simple-update", f"--client={clients}", "--time=2")
    return float(re.findall(r"tps = ([\d.]+)", output)[0])


def main() -> None:
    """Print one line for each number of clients."""
    rounds = int(sys.argv[1]) if sys.argv[1:] else 7
    with (
        running_server(MAJOR, {**SETTINGS, "synchronous_standby_names": "*"}) as primary,
        running_replica(primary, LOGIN, SETTINGS),
    ):
        pgbench(primary, "remote_apply", "--initialize", "--scale=5")
        for clients in (1, 16):
            pairs = [(rate(primary, "local", clients), rate(primary, "on", clients)) for _ in range(rounds)]
            ratios = [synchronous / asynchronous for asynchronous, synchronous in pairs]
            base = statistics.median(asynchronous for asynchronous, _ in pairs)
            print(
                f"{clients} clients: median {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) "
                f"of {base:.0f} transactions per second; load {os.getloadavg()[0]:.1f}",
                flush=True,
            )


if __name__ == "__main__":
    main()
