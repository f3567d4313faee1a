"""Compares ``tuning: auto`` with the image's defaults, on plain PostgreSQL with real limits.

    .venv/bin/python benchmarks/tuning.py speed [--pairs 3] [--without wal_compression] [--only sort]
    .venv/bin/python benchmarks/tuning.py small

``speed`` has 4Gi, two cores and a volume of 10Gi. It times random updates of a table that is larger than
``shared_buffers``, a sort and an index build. Each pair runs back to back, in alternating order.

``small`` has 512Mi, less the share of a pod's helpers, one core and a volume of 1Gi. It sorts in 20 sessions, builds an
index and vacuums at the same time. Then it writes more WAL than the volume holds.

The volume is ext4 on a loop device. There is no replica and no archive. It needs root and cgroups version 1.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgherd.desired.patroni.tuning import GB, MB, MemberSize, tune
from pgherd_instance.config import defaults
from pgjobs.image_defaults import IMAGE_PARAMETERS
from tests.support.host.control_groups import cgroup
from tests.support.host.polling import eventually
from tests.support.servers.postgresql_server import UNPRIVILEGED_ID, binaries, unprivileged

LARGE = MemberSize(major=18, memory=4 * GB, cores=2, volume=10 * GB)
SMALL = MemberSize(major=18, memory=512 * MB, cores=1, volume=GB)
ROWS, SMALL_ROWS = 3_000_000, 600_000
TABLE = """
CREATE TABLE orders WITH (fillfactor = 90) AS
SELECT n AS id, 0 AS amount, md5(n::text) AS code, rpad(sha256(int4send(n))::text, 240, ' deliver to the door') AS note
FROM generate_series(1, {}) AS n
"""
SORT = "SELECT code, id FROM orders ORDER BY code OFFSET 1e9"
INDEX = "CREATE INDEX codes ON orders (code)", "DROP INDEX codes"


@dataclass(frozen=True)
class Server:
    """``groups`` maps a controller to the server's cgroup."""

    volume: Path
    groups: dict[str, Path]

    def sql(self, *statements: str) -> object:
        """Run each statement in its own transaction, and return the first value of the last one."""
        with psycopg.connect(host=str(self.volume), user="postgres", autocommit=True) as connection:
            for statement in statements:
                cursor = connection.execute(statement)
            return cursor.fetchone()[0] if cursor.description and cursor.rowcount else None

    def together(self, sessions: Sequence[Sequence[str]]) -> None:
        with ThreadPoolExecutor(len(sessions)) as threads:
            list(threads.map(lambda statements: self.sql(*statements), sessions))

    def configure(self, parameters: dict[str, str]) -> None:
        loaded = self.sql("SELECT pg_conf_load_time()")
        changes = (f"ALTER SYSTEM SET {name} = '{value}'" for name, value in parameters.items())
        self.sql("ALTER SYSTEM RESET ALL", *changes, "SELECT pg_reload_conf()")
        eventually(lambda: self.sql("SELECT pg_conf_load_time()") != loaded, "the server has reloaded")
        self.sql("CHECKPOINT")

    def counters(self) -> tuple[float, float, float]:
        """Return seconds, seconds of CPU, and MiB of WAL."""
        cpu = int((self.groups["cpuacct"] / "cpuacct.usage").read_text()) / 1e9
        return time.monotonic(), cpu, float(self.sql("SELECT pg_current_wal_lsn() - '0/0'")) / MB


@contextmanager
def mounted_volume(size: int) -> Iterator[Path]:
    with tempfile.NamedTemporaryFile() as disk, tempfile.TemporaryDirectory() as folder:
        disk.truncate(size)
        subprocess.run(["mkfs.ext4", "-q", "-m0", disk.name], check=True)
        attach = ["losetup", "--find", "--show", "--direct-io=on", disk.name]
        device = subprocess.check_output(attach, text=True).strip()
        with ExitStack() as stack:
            stack.callback(subprocess.run, ["losetup", "--detach", device], check=True)
            subprocess.run(["mount", device, folder], check=True)
            stack.callback(subprocess.run, ["umount", folder], check=True)
            os.chown(folder, UNPRIVILEGED_ID, UNPRIVILEGED_ID)
            yield Path(folder)


def initialize(data: Path, member: MemberSize) -> None:
    """Create a data directory with the defaults of the image and of Patroni."""
    initdb = [binaries(member.major) / "bin/initdb", "-D", data, "-U", "postgres", "--locale=C", "--no-sync"]
    subprocess.run(initdb, check=True, capture_output=True, cwd=data.parent, **unprivileged())
    parameters = {
        **IMAGE_PARAMETERS,
        "shared_buffers": defaults.shared_buffers(member.memory // MB, kubernetes=True),
        "max_connections": defaults.max_connections(member.memory // MB),
        "wal_keep_size": "128MB",
        "archive_mode": "off",
        "listen_addresses": "",
        "unix_socket_directories": data.parent,
        "log_min_messages": "panic",
    }
    with (data / "postgresql.conf").open("a") as file:
        file.writelines(f"{name} = '{value}'\n" for name, value in parameters.items())


@contextmanager
def limited_server(member: MemberSize) -> Iterator[Server]:
    with ExitStack() as stack:
        groups = {name: stack.enter_context(cgroup(name)) for name in ("memory", "cpu", "cpuacct")}
        (groups["memory"] / "memory.limit_in_bytes").write_text(str(member.memory - defaults.HELPERS_MB * MB))
        (groups["cpu"] / "cpu.cfs_quota_us").write_text(str(member.cores * 100_000))
        (groups["cpu"] / "cpu.shares").write_text("8192")  # so that other work disturbs less
        server = Server(stack.enter_context(mounted_volume(member.volume)), groups)
        initialize(server.volume / "data", member)
        # The shell waits until it is in the cgroups.
        command = ["sh", "-c", 'read _; exec "$0" -D data', binaries(member.major) / "bin/postgres"]
        process = stack.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, cwd=server.volume, **unprivileged())
        )
        stack.callback(process.terminate)
        for group in groups.values():
            (group / "cgroup.procs").write_text(str(process.pid))
        process.stdin.close()
        ready = [binaries(member.major) / "bin/pg_isready", "-q", "-h", server.volume]
        eventually(lambda: subprocess.run(ready, check=False).returncode == 0, "the server has started")
        yield server


def fill(server: Server, rows: int) -> None:
    server.sql(TABLE.format(rows), "ALTER TABLE orders ADD PRIMARY KEY (id)", "VACUUM (ANALYZE, FREEZE) orders")
    print("table:", server.sql("SELECT pg_total_relation_size('orders')") // MB, "MiB")


def updates(rows: int, transactions: int) -> list[list[str]]:
    """Return the statements of four sessions. Each updates 20 random rows, which no other session touches."""
    draw, update = random.Random(0), "UPDATE orders SET amount = amount + 1 WHERE id = ANY (ARRAY{})"
    return [
        [update.format(draw.sample(range(session, rows, 4), 20)) for _ in range(transactions // 4)]
        for session in range(4)
    ]


def measure(server: Server, parameters: dict[str, str], work: Callable[[], object]) -> list[float]:
    server.configure(parameters)
    before = server.counters()
    work()
    return [end - start for start, end in zip(before, server.counters(), strict=True)]


def speed(pairs: int, without: Sequence[str], only: Sequence[str]) -> None:
    settings = {"default": {}, "auto": {one.name: one.value for one in tune(LARGE) if one.name not in without}}
    print(settings["auto"])
    loads = {"writes": updates(ROWS, 7000), "sort": [[SORT]], "index": [INDEX]}
    medians = []
    with limited_server(LARGE) as server:
        server.configure(settings["auto"])
        fill(server, ROWS)
        for load in only or loads:
            ratios = []
            for pair in range(pairs):
                runs = {}
                for name in sorted(settings, reverse=bool(pair % 2)):
                    runs[name] = measure(server, settings[name], lambda load=load: server.together(loads[load]))
                    print("{} {}: {:.1f} s, {:.1f} s of CPU, {:.0f} MiB of WAL".format(load, name, *runs[name]))
                ratios.append([runs["default"][column] / runs["auto"][column] for column in (0, 1)])
            medians.append([*map(statistics.median, zip(*ratios, strict=True))])
            print("{}: {:.2f} times as fast, {:.2f} by CPU".format(load, *medians[-1]))
    means = map(statistics.geometric_mean, zip(*medians, strict=True))
    print("geometric mean: {:.2f}, {:.2f} by CPU; load average {:.0f}".format(*means, os.getloadavg()[1]))


def small(name: str, parameters: dict[str, str]) -> None:
    sorts = [[SORT.replace("ORDER", "WHERE id < 150000 ORDER")]] * 20
    # Messages are cheap WAL, and leave the size of the data alone.
    wal = ["SELECT pg_logical_emit_message(true, '', repeat('x', 100000))"] * 250
    with limited_server(SMALL) as server:
        server.configure(parameters)
        fill(server, SMALL_ROWS)
        outcome, used = "completed", 0
        try:
            server.together([*sorts, INDEX[:1], ["DELETE FROM orders WHERE id % 10 = 0", "VACUUM orders"]])
            for _ in range(60):
                server.together([wal, *updates(SMALL_ROWS, 20)])
                used = max(used, shutil.disk_usage(server.volume).used)
        except psycopg.Error as error:
            outcome = str(error).splitlines()[0]
        kills = re.search(r"oom_kill (\d+)", (server.groups["memory"] / "memory.oom_control").read_text())[1]
        print(
            f"{name}: {outcome}; {kills} kills; volume up to {used / shutil.disk_usage(server.volume).total:.0%} full"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=("speed", "small"))
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--without", nargs="+", default=(), help="parameters that keep their default")
    parser.add_argument("--only", nargs="+", default=(), choices=("writes", "sort", "index"))
    options = parser.parse_args()
    if options.part == "speed":
        speed(options.pairs, options.without, options.only)
    else:
        small("auto", {one.name: one.value for one in tune(SMALL)})
        small("default", {})


if __name__ == "__main__":
    main()
