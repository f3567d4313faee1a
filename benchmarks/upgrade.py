"""Duration and disk space of ``pg_upgrade`` with the snapshot for replicas, against the pod's estimates.

This is the part of the write pause that depends on the data. Shutdown, Patroni's start and promotion do not. PostgreSQL
refuses to run as root, so run this as another user:

    .venv/bin/python benchmarks/upgrade.py FOLDER_WITH_PROGRAMS 17 18 [DATABASESxTABLES ...]

``FOLDER_WITH_PROGRAMS`` has one folder for each major version. Each table has a primary key and a TOAST table.
"""

from __future__ import annotations

import logging
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import psycopg
from psycopg import sql

from pgherd_instance.config.environment import Role
from pgherd_instance.generations import snapshot
from pgherd_instance.generations.journal import Journal, Phase
from pgherd_instance.postgres import upgrade_cost
from pgherd_instance.postgres.pg_upgrade import pg_upgrade
from pgherd_instance.postgres.programs import InstanceLayout, run

CASES = ("1x10", "1x2000", "1x20000", "200x10")


def initdb(layout: InstanceLayout, major: str, data: Path) -> float:
    """Return its seconds."""
    options = ["--username=postgres", "--auth=trust", "--no-sync", "--encoding=UTF8", "--locale=C", "--data-checksums"]
    began = time.monotonic()
    run(layout, [layout.program(major, "initdb"), "-D", str(data), *options]).check_returncode()
    return time.monotonic() - began


def prepare(layout: InstanceLayout, source: str, target: str, databases: int, tables: int) -> None:
    """Create the old data, and the new cluster as the check of an upgrade does."""
    initdb(layout, source, layout.data)
    control = [layout.program(source, "pg_ctl"), "-D", str(layout.data), "-w", "-l", f"{layout.root}/log"]
    start = f"-c listen_addresses='' -k {layout.root} -c fsync=off"
    subprocess.run([*control, "-o", start, "start"], check=True, stdout=subprocess.DEVNULL)
    conninfo = f"host={layout.root} user=postgres dbname=postgres"
    with psycopg.connect(conninfo, autocommit=True) as server:
        for name in (f"d{number}" for number in range(databases)):
            server.execute(sql.SQL("CREATE DATABASE {}").format(sql.Identifier(name)))
            with psycopg.connect(conninfo, dbname=name, autocommit=True) as session:
                for table in (sql.Identifier(f"t{number}") for number in range(tables)):
                    session.execute(sql.SQL("CREATE TABLE {} (id int PRIMARY KEY, word text)").format(table))
    subprocess.run([*control, "stop"], check=True, stdout=subprocess.DEVNULL)
    os.sync()
    upgrade_cost.record_initdb(layout, initdb(layout, target, layout.new))


def measure(layout: InstanceLayout, source: str, target: str) -> str:
    counts, began = upgrade_cost.Counts.of(layout.data), time.monotonic()
    expected = upgrade_cost.duration(layout, counts)
    if failure := pg_upgrade(layout, source, target):
        raise SystemExit(failure)
    snapshot.write(layout, Journal(Phase.LINKED, source, target))
    seconds = time.monotonic() - began
    files = (file.stat() for directory in (layout.new, layout.directory) for file in directory.rglob("*"))
    space = sum(file.st_blocks * 512 for file in files if file.st_nlink == 1)
    initdb = (layout.directory / upgrade_cost.MEASURED).read_text()
    return (
        f"{sum(counts.relations)} relations: {seconds:.1f} s (estimate {expected:.1f}), {space >> 20} MiB "
        f"(estimate {counts.space >> 20}); initdb {initdb} s, load {os.getloadavg()[0]:.0f}"
    )


def main() -> None:
    installed, source, target, *cases = sys.argv[1:]
    logging.basicConfig(format="  %(message)s")
    for case in cases or CASES:
        with tempfile.TemporaryDirectory(prefix="upg-") as folder:
            layout = InstanceLayout(Path(folder) / "data", Path(installed), Role("postgres", ""))
            databases, tables = map(int, case.split("x"))
            prepare(layout, source, target, databases, tables)
            print(f"{case}, {measure(layout, source, target)}", flush=True)


if __name__ == "__main__":
    main()
