"""``pgherd dump`` and ``pgherd load`` against ``pg_dump -Fc`` and ``pg_restore``, with one job each.

    pgherd up
    .venv/bin/python benchmarks/dumps.py acid-minimal-cluster [--megabytes 2000]

It creates and drops the database ``benchmark`` in that local cluster. PostgreSQL's programs use the server's socket,
while pgherd goes through the API server and also runs ANALYZE. CPU is that of the command and of the whole local
Kubernetes with its pods. Memory is the peak of the command, and of pgherd's program in the pod.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

PGHERD = (sys.executable, "-m", "pgherd.cli")
TABLE = """
CREATE TABLE t{0} AS SELECT n::bigint AS id, n % 100003 AS account, now() + n * interval '1 s' AS at,
  md5(n::text) AS token, repeat(md5((-n)::text), 13) AS note FROM generate_series(1, {1}) n;
ALTER TABLE t{0} ADD PRIMARY KEY (id); CREATE INDEX ON t{0} (account)"""
TABLES, ROWS_IN_MEGABYTE = 4, 1953
PLACE = "SELECT split_part(current_setting('unix_socket_directories'), ',', 1), current_setting('port')"


class LocalCluster:
    def __init__(self, name: str) -> None:
        place = subprocess.check_output([*PGHERD, "psql", name, "-Atc", PLACE], text=True)
        folder, port = place.strip().split("|")
        os.environ.update(PGHOST=folder, PGPORT=port, PGUSER="postgres")
        postmaster = listener(f"{folder}/.s.PGSQL.{port}")
        self.programs = Path(f"/proc/{postmaster}/exe").resolve().parent
        self.kubernetes = postmaster
        while "\0localkube\0" not in Path(f"/proc/{self.kubernetes}/cmdline").read_text():
            self.kubernetes = stat(self.kubernetes)[1]

    def sql(self, *statements: str, database: str = "benchmark") -> str:
        commands = [f"--command={statement}" for statement in statements]
        return subprocess.check_output([self.programs / "psql", "-XAtq", *commands, database], text=True).strip()

    def empty(self) -> None:
        self.sql("DROP DATABASE benchmark", "CREATE DATABASE benchmark", "CHECKPOINT", database="postgres")

    def processor_seconds(self) -> float:
        ticks = 0
        for pid in family(self.kubernetes):
            with contextlib.suppress(OSError):
                ticks += sum(map(int, stat(pid)[11:15]))
        return ticks / os.sysconf("SC_CLK_TCK")

    def job_kilobytes(self) -> int:
        for pid in family(self.kubernetes):
            with contextlib.suppress(OSError, IndexError):
                if Path(f"/proc/{pid}/cmdline").read_text().endswith("\0job\0"):
                    return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0])
        return 0

    def measure(self, title: str, *command: str | Path) -> None:
        cpu, began, in_pod = self.processor_seconds(), time.monotonic(), 0
        pid = os.posix_spawn(command[0], command, os.environ)
        while not (ended := os.wait4(pid, os.WNOHANG))[0]:
            in_pod = max(in_pod, self.job_kilobytes())
            time.sleep(0.25)
        _, status, usage = ended
        if status:
            raise SystemExit(f"{title} failed")
        cpu = self.processor_seconds() - cpu + usage.ru_utime + usage.ru_stime
        memory = f"{usage.ru_maxrss >> 10} MiB here, {in_pod >> 10} MiB in the pod"
        figures = f"{time.monotonic() - began:.1f} s, {cpu:.1f} s of CPU, {memory}"
        print(f"{title}: {figures}, load average {os.getloadavg()[0]:.0f}", flush=True)


def listener(path: str) -> str:
    """Return the PID behind a socket. The one in ``postmaster.pid`` is valid only in the pod."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        return str(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED))


def stat(pid: str) -> list[str]:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def family(pid: str) -> Iterator[str]:
    yield pid
    with contextlib.suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            for child in children.read_text().split():
                yield from family(child)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("name", help="a cluster of pgherd up")
    parser.add_argument("--megabytes", type=int, default=2000)
    options = parser.parse_args()
    cluster = LocalCluster(options.name)
    cluster.sql("CREATE DATABASE benchmark", database="postgres")
    try:
        rows = options.megabytes * ROWS_IN_MEGABYTE // TABLES
        cluster.sql(*(TABLE.format(number, rows) for number in range(TABLES)), "VACUUM ANALYZE", "CHECKPOINT")
        print(cluster.sql("SELECT pg_size_pretty(pg_database_size('benchmark'))"), "with indexes", flush=True)
        with tempfile.TemporaryDirectory() as folder:
            file = f"{folder}/benchmark.dump"
            words = (options.name, "-d", "benchmark", "-f", file, "--yes")
            cluster.measure("pg_dump", cluster.programs / "pg_dump", "-Fc", "-f", file, "benchmark")
            cluster.measure("pgherd dump", *PGHERD, "dump", *words)
            cluster.empty()
            cluster.measure("pg_restore", cluster.programs / "pg_restore", "-d", "benchmark", file)
            cluster.empty()
            cluster.measure("pgherd load", *PGHERD, "load", *words)
    finally:
        cluster.sql("DROP DATABASE benchmark", database="postgres")
        cluster.sql("DROP ROLE IF EXISTS pgherd_owner_benchmark", database="postgres")


if __name__ == "__main__":
    main()
