"""A refresh beside ``pg_dump`` piped to ``pg_restore``, between the same two servers and with TLS to the receiver.

    .venv/bin/python benchmarks/masking.py [--megabytes 2000] [--tables 100] [--rounds 3]

Three of each table's ten columns are masked. The refresh also checks the rules, freezes the rows and runs ANALYZE; the
peer does none of that. CPU is that of both servers and of the programs between them.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from psycopg.conninfo import make_conninfo

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.host.polling import eventually
from tests.support.servers.masking_pair import Pair, running_pair

TABLE = """
CREATE TABLE t{0} AS SELECT n::bigint AS id, n % 100003 AS account, now() + n * interval '1 s' AS at,
  n % 977 * 1.25 AS total, n % 2 = 0 AS paid, text 'shipped' AS status, repeat(md5((-n)::text), 4) AS note,
  'user' || n || '@example.org' AS email, left(md5(n::text), 14) AS name, md5((n * 7)::text) AS street
FROM generate_series(1, {1}) n;
ALTER TABLE t{0} ADD PRIMARY KEY (id); CREATE INDEX ON t{0} (account); CREATE UNIQUE INDEX ON t{0} (email)"""
RULES = dict.fromkeys(("account", "at", "total", "paid", "status", "note"), "keep")
RULES |= {"email": "email", "name": "hash", "street": "hash"}
ROWS_IN_MEGABYTE = 2800
READING = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
SETTINGS = {"log_statement": "none", "shared_buffers": "128MB", "fsync": "on", "autovacuum": "off"}


def piped(pair: Pair) -> None:
    programs = pair.source.running.programs
    dump = [programs / "pg_dump", "--format=custom", "--compress=0", make_conninfo("", **pair.source.keywords())]
    restore = [programs / "pg_restore", "--no-owner", "-1", "-d", make_conninfo("", **pair.target.keywords())]
    with subprocess.Popen(dump, stdout=subprocess.PIPE) as dumping:
        subprocess.run(restore, stdin=dumping.stdout, check=True)


def processor_seconds(pair: Pair) -> float:
    """Return the time of this process and of all ended children, including those of the two postmasters."""
    ticks = 0
    for side in (pair.source, pair.target):
        pid = (side.data / "postmaster.pid").read_text().split()[0]
        ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK") + sum(os.times()[:4])


def measured(pair: Pair, copy: Callable[[], object]) -> tuple[float, float]:
    pair.target.renew()
    pair.target.ask("CHECKPOINT", "postgres")
    cpu, began = processor_seconds(pair), time.monotonic()
    copy()
    seconds = time.monotonic() - began
    time.sleep(0.5)  # a session counts only after its process has ended
    return seconds, processor_seconds(pair) - cpu


def wait_of_a_client(pair: Pair, rules: dict[str, Any]) -> float:
    """Return the seconds that ``ALTER TABLE`` takes while a refresh reads rows."""
    pair.target.renew()
    with ThreadPoolExecutor() as threads, pair.source.connect() as client:
        refresh = threads.submit(pair.refresh, rules | {"public.t0": RULES | {"note": {"sql": "pg_sleep(60)::text"}}})
        eventually(lambda: pair.source.ask(READING, "postgres"), "the refresh reads rows")
        began = time.monotonic()
        client.execute("ALTER TABLE t0 ADD added int")
        seconds = time.monotonic() - began
        assert "gave way" in str(refresh.exception())
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name, default in (("--megabytes", 2000), ("--tables", 100), ("--rounds", 3)):
        parser.add_argument(name, type=int, default=default)
    options = parser.parse_args()
    with running_pair(settings=SETTINGS) as pair:
        for number in range(options.tables):
            pair.source.ask(TABLE.format(number, options.megabytes * ROWS_IN_MEGABYTE // options.tables))
        pair.source.ask("VACUUM ANALYZE")
        rules = {f"public.t{number}": RULES for number in range(options.tables)}
        print(f"{pair.survey(rules).size / 1e6:.0f} MB in {options.tables} tables; load {os.getloadavg()[0]:.1f}")
        ways = {"pg_dump | pg_restore": lambda: piped(pair), "refresh": lambda: pair.refresh(rules)}
        rounds = [[measured(pair, way) for way in ways.values()] for _ in range(options.rounds)]
        print(f"ALTER TABLE waits {wait_of_a_client(pair, rules):.1f} s during a refresh")
    medians = [
        [statistics.median(figures) for figures in zip(*runs, strict=True)] for runs in zip(*rounds, strict=True)
    ]
    for title, (seconds, cpu) in zip(ways, medians, strict=True):
        print(
            f"{title:22} {seconds:6.1f} s ({seconds / medians[0][0]:.2f})  CPU {cpu:6.1f} s ({cpu / medians[0][1]:.2f})"
        )


if __name__ == "__main__":
    main()
