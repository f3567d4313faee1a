# ruff: noqa: S608 - only numbers are interpolated
"""How long clients wait for a schema migration: plain, with ``lock_timeout``, and under ``pgherd migrate``.

    .venv/bin/python benchmarks/migrations.py [--clients 200] [--rows 2000000] [--only waits|cost|estimates]

One member runs on localkube. For the waits, each pgbench client reads and updates a random row about once a second, and
the result is the longest of these transactions. For the cost, the clients run at full speed.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, platform
from tests.support.servers.postgresql_server import binaries
from tests.system.e2e.commands import pgherd
from tests.system.e2e.migrations.shop import SHOP, SPEC, await_session, ended, migrating

REPORT = 5.0
"""Seconds for which a report has the table open."""
CLIENT = "SELECT total FROM orders WHERE id = :id;\nUPDATE orders SET total = total + 1 WHERE id = :id;\n"
CASES = {
    "ALTER TABLE behind a report": (["ALTER TABLE orders ADD note text"], True),
    "rewrite": (["ALTER TABLE orders ALTER total TYPE bigint"], False),
    "pause inside the transaction": (
        ["BEGIN", "ALTER TABLE orders ADD note text", "SELECT pg_sleep(4)", "COMMIT"],
        False,
    ),
    "backfill": (["UPDATE orders SET total = total + 1"], False),
    "concurrent index behind a report": (["CREATE INDEX CONCURRENTLY ON orders (kind)"], True),
}
ESTIMATED = (
    "ALTER TABLE orders ALTER total TYPE bigint",
    "CREATE INDEX ON orders (kind)",
    "UPDATE orders SET total = 1",
)


class Bench:
    def __init__(self, place: Platform, options: argparse.Namespace, folder: Path) -> None:
        self.place, self.options, self.folder = place, options, folder
        server = {"version": "18", "parameters": {"max_connections": str(options.clients + 50), "max_wal_size": "4GB"}}
        resources = {"requests": {"memory": "2Gi"}, "limits": {"memory": "2Gi"}}
        spec = {"postgresql": server, "resources": resources, "volume": {"size": "10Gi"}, **SPEC}
        self.cluster = Cluster(place.api, "acid-shop").create(numberOfInstances=1, **spec)
        self.cluster.wait_settled(members=1)

    def fill(self) -> None:
        with self.cluster.connect(**SHOP) as session:
            rows = f"SELECT g AS id, g % 1000 AS kind, 0 AS total FROM generate_series(1, {self.options.rows}) AS g"
            session.execute(f"DROP TABLE IF EXISTS orders; CREATE TABLE orders AS {rows}".encode())
            session.execute("ALTER TABLE orders ADD PRIMARY KEY (id)")
            session.execute("VACUUM ANALYZE orders")

    def script(self, statements: list[str]) -> list[str]:
        (self.folder / "change.sql").write_text(";\n".join(statements))
        return ["-f", str(self.folder / "change.sql")]

    @contextlib.contextmanager
    def clients(self, pause: str) -> Iterator[Callable[[], list[tuple[float, float]]]]:
        """Yield a function that, after the block, returns the end and the duration of each transaction."""
        for old in self.folder.glob("log.*"):
            old.unlink()
        file = self.folder / "client.sql"
        file.write_text(f"\\set id random(1, {self.options.rows})\n{CLIENT}")
        login = {
            "PGHOST": self.cluster.service_address(),
            "PGUSER": "shop",
            "PGPASSWORD": self.cluster.password("shop"),
        }
        command = [binaries(18) / "bin/pgbench", "-n", "-T", "3600", "-c", str(self.options.clients), "-f", file]
        command += ["-l", f"--log-prefix={self.folder}/log", *pause.split(), "shop"]
        with subprocess.Popen(command, env=os.environ | login, stdout=subprocess.DEVNULL) as process:
            while (
                self.cluster.ask("SELECT count(*) FROM pg_stat_activity WHERE usename = 'shop'") < self.options.clients
            ):
                time.sleep(0.5)
            time.sleep(1)
            yield self._transactions
            time.sleep(1)
            process.send_signal(signal.SIGALRM)  # this ends the run, and writes the log

    def _transactions(self) -> list[tuple[float, float]]:
        """With a rate, pgbench counts from the scheduled start. The last field is the delay until the real one."""
        rows = (line.split() for log in self.folder.glob("log.*") for line in log.read_text().splitlines())
        return [(int(row[4]) + int(row[5]) / 1e6, (int(row[2]) - sum(map(int, row[6:7]))) / 1e6) for row in rows]

    def report(self) -> None:
        session = self.cluster.connect(**SHOP)
        session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM orders LIMIT 1")
        threading.Timer(REPORT, session.close).start()

    def plainly(self, statements: list[str], lock_timeout: int = 0) -> str:
        while True:
            with self.cluster.connect(**SHOP) as session, contextlib.suppress(psycopg.errors.LockNotAvailable):
                for statement in (f"SET lock_timeout = {lock_timeout}", *statements):
                    session.execute(statement.encode())
                invalid = session.execute("SELECT count(*) FROM pg_index WHERE NOT indisvalid").fetchall()[0][0]
                return f", left {invalid} invalid indexes" if invalid else ""
            time.sleep(1)

    def guarded(self, statements: list[str]) -> str:
        end = pgherd(self.place, "migrate", self.cluster.name, "--dbname", "shop", *self.script(statements))
        assert end.returncode == 0 or "gave up" in end.stderr, end.stderr
        return ", gave up" if end.returncode else f", {end.stderr.splitlines()[-1].removeprefix('pgherd: ')}"

    def waits(self) -> None:
        ways = {"plain": self.plainly, "lock_timeout": lambda one: self.plainly(one, 500), "guard": self.guarded}
        for name, (statements, has_report) in {"no migration": (["SELECT pg_sleep(2)"], False), **CASES}.items():
            for way, run in ways.items() if name in CASES else list(ways.items())[:1]:
                self.fill()
                with self.clients(f"-R {self.options.clients}") as transactions:
                    if has_report:
                        self.report()
                    remark = run(statements)
                print(f"{name}, {way}: {max(seconds for _, seconds in transactions()):.2f} s{remark}", flush=True)

    def cost(self) -> None:
        """The guard runs during a migration with an open transaction. It is stopped and continued, second by second."""
        self.fill()
        script = self.script(["BEGIN", "CREATE TABLE other ()", "SELECT pg_sleep(3600)"])
        with migrating(self.place, self.cluster, *script) as process:
            await_session(self.cluster, process, "wait_event = 'PgSleep'")
            pids = self.place.pids(self.cluster.primary())
            guards = [pid for pid, line in pids.items() if line.rstrip().endswith("pgherd_instance job")]
            periods: list[tuple[float, float]] = []
            with self.clients("") as transactions:
                for number in range(2 * self.options.pairs):
                    is_on = number % 4 in (0, 3)
                    for pid in (*guards, process.pid):
                        os.kill(pid, signal.SIGCONT if is_on else signal.SIGSTOP)
                    began = time.time()
                    time.sleep(1)
                    periods.append((began, time.time()))
                for pid in (*guards, process.pid):
                    os.kill(pid, signal.SIGCONT)
            process.terminate()
            ended(process, 128 + signal.SIGTERM)
        ends = [end for end, _ in transactions()]
        rates = [sum(start <= at < end for at in ends) / (end - start) for start, end in periods]
        on, off = ([rate for at, rate in enumerate(rates) if (at % 4 in (0, 3)) == wanted] for wanted in (True, False))
        ratios = [one / other for one, other in zip(on, off, strict=True)]
        error = statistics.stdev(ratios) / len(ratios) ** 0.5
        print(
            f"throughput with / without the guard: {sum(on) / sum(off):.3f} ± {error:.3f}, {statistics.mean(off):.0f}/s"
        )

    def estimates(self) -> None:
        self.fill()
        words = ["rehearse", self.cluster.name, "--dbname", "shop", "-o", "json", *self.script(list(ESTIMATED))]
        rehearsed = json.loads(pgherd(self.place, *words).stdout)["statements"]
        for statement, finding in zip(ESTIMATED, rehearsed, strict=True):
            with self.cluster.connect(**SHOP) as session:
                began = time.monotonic()
                session.execute(statement.encode())
                real = time.monotonic() - began
            print(f"{statement}: rehearsed {finding['seconds']:.2f} s, real {real:.2f} s, {finding['verdict']}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--clients", type=int, default=200)
    parser.add_argument("--rows", type=int, default=2_000_000)
    parser.add_argument("--pairs", type=int, default=40, help="seconds with the guard, and without it")
    parser.add_argument("--only", choices=("waits", "cost", "estimates"))
    options = parser.parse_args()
    with platform() as place, tempfile.TemporaryDirectory() as folder:
        place.operator.start()
        bench = Bench(place, options, Path(folder))
        for part in [options.only] if options.only else ("waits", "cost", "estimates"):
            getattr(bench, part)()


if __name__ == "__main__":
    main()
