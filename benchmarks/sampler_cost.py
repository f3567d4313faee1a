# ruff: noqa: S608 - only constants are interpolated
"""Cost of the sampler: CPU, memory and stored bytes, and PostgreSQL's CPU in pairs of runs with and without it.

    .venv/bin/python benchmarks/sampler_cost.py [--pairs 3] [--seconds 30] [--connections 100] [--statements 1000]

The load is pgbench at a fixed rate, with ``--statements`` different statements. The sampler's CPU includes that of its
session in PostgreSQL. Stored bytes are extrapolated from the recorded minutes to 30 days.
"""

from __future__ import annotations

import argparse
import gzip
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

import msgspec
import psutil
import yaml

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgdiagnosis.frames import merged, trimmed
from pgherd_instance.sampler.store import DAY, RETENTION, Store
from pgjobs.log_records import SAMPLER
from tests.pgherd_instance.sampler.plants import LOOKUP, RENAME, SCHEMA
from tests.pgherd_instance.sampler.shops import Shop, running_shop
from tests.support.host.polling import eventually

BUSY_STATEMENTS = 40
SESSION = f"SELECT max(pid) FROM pg_stat_activity WHERE application_name = '{SAMPLER}' AND datname = 'postgres'"


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of all current threads, in the scheduler's precision."""
    return sum(int((task / "schedstat").read_text().split()[0]) for task in Path(f"/proc/{pid}/task").iterdir()) / 1e9


def start_load(shop: Shop, connections: int, statements: int) -> list[int]:
    """Fill pg_stat_statements, open idle connections, and start the clients. Return the PIDs of their sessions."""
    shop.sql(*SCHEMA)
    texts = [
        f"SELECT {', '.join(['id'] * (1 + n % 50))} FROM orders WHERE id = 1{' + 0' * (n // 50)};"
        for n in range(statements)
    ]
    shop.sql(*[text * 25 for text in texts])
    shop.load("reports", "\n".join(texts[:BUSY_STATEMENTS]), 1, "-R", "2")
    shop.load("webshop", f"{LOOKUP};\n{RENAME};", 4, "-R", "100")
    for _ in range(connections - 5):
        shop.connect("idle")
    return shop.sql("SELECT array_agg(pid) FROM pg_stat_activity WHERE application_name IN ('webshop', 'reports')")


def start_sampler(shop: Shop) -> subprocess.Popen[bytes]:
    """Run the real program, with the part of patroni.yml that it reads."""
    postgresql = {
        "data_dir": str(shop.data),
        "listen": f"127.0.0.1:{shop.port}",
        "authentication": {"superuser": {"username": "postgres", "password": ""}},
        "parameters": {"unix_socket_directories": str(shop.folder), "log_directory": "../pg_log"},
    }
    file = shop.folder / "run/postgres.yml"
    file.parent.mkdir(exist_ok=True)
    file.write_text(yaml.safe_dump({"postgresql": postgresql, "restapi": {"listen": "127.0.0.1:0"}}))
    variables = {**os.environ, "PGHERD_PATRONI_YML": str(file), "PGHERD_METRICS_PORT": "off"}
    return shop.start([sys.executable, "-m", "pgherd_instance", "sampler"], variables)


def cores(groups: list[list[int]], seconds: float) -> list[float]:
    """Return the cores that each group of processes uses during the next seconds."""
    before = [sum(map(cpu_seconds, pids)) for pids in groups]
    time.sleep(seconds)
    return [(sum(map(cpu_seconds, pids)) - used) / seconds for pids, used in zip(groups, before, strict=True)]


def megabytes_per_month(shop: Shop) -> float:
    """Compress the recorded frames as if each were one minute of an hour."""
    store = Store(shop.folder / "insight", shop.folder / "run/insight")
    frames = [frame for frame in store.frames(time.time() - DAY, time.time()) if frame.statements and not frame.partial]
    size = len(gzip.compress(b"\n".join(msgspec.json.encode(trimmed(merged([frame]))) for frame in frames)))
    return size / len(frames) * RETENTION / 60 / 2**20


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name, default in (("pairs", 3), ("seconds", 30), ("connections", 100), ("statements", 1000)):
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    with running_shop(max_connections=str(options.connections + 20)) as shop:
        clients, costs, ratios = start_load(shop, options.connections, options.statements), [], []
        for _ in range(options.pairs):
            (without,) = cores([clients], options.seconds)
            sampler = start_sampler(shop)
            session = eventually(lambda: shop.sql(SESSION, user="postgres"))
            time.sleep(2)
            startup = cpu_seconds(sampler.pid)
            beside, own, in_server = cores([clients, [sampler.pid], [session]], options.seconds)
            memory = psutil.Process(sampler.pid).memory_info().rss / 2**20
            sampler.terminate()
            costs.append(own + in_server)
            ratios.append(beside / without)
            print(f"sampler {own:.2%}, its session {in_server:.2%}, {memory:.0f} MiB, start {startup:.2f} s of CPU")
        print(f"median: {statistics.median(costs):.2%} of a core")
        print(f"CPU of the clients' sessions, with / without: {', '.join(f'{ratio:.2f}' for ratio in ratios)}")
        print(f"stored: {megabytes_per_month(shop):.0f} MiB in 30 days, before the limit")


if __name__ == "__main__":
    main()
