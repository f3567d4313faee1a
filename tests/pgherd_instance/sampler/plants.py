"""The basic causes of slowness, each planted on a real server.

A plant is a generator: it prepares the usual load, yields while the sampler learns it, and then causes the problem.
"""

from __future__ import annotations

import os
import re
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg
import pytest

from pgdiagnosis.causes import Kind
from pgherd_instance.system.processes import children
from tests.pgherd_instance.sampler.shops import Shop
from tests.support.host.addresses import free_address, free_port
from tests.support.host.polling import eventually
from tests.support.servers.pooler_pod import SETUP, pooler_pod

Plant = Callable[[Shop], Iterator[None]]
PLANTS: dict[str, tuple[Kind, Plant]] = {}
SCHEMA = (
    "CREATE TABLE customers (id int PRIMARY KEY, email text, name text)",
    "INSERT INTO customers SELECT i, 'c' || i || '@example.org', md5(i::text) FROM generate_series(1, 50000) AS i",
    "CREATE TABLE orders (id int PRIMARY KEY, customer_id int, note text)",
    "INSERT INTO orders SELECT i, i % 50000 + 1, md5(i::text) FROM generate_series(1, 400000) AS i",
    "CREATE INDEX orders_customer_idx ON orders (customer_id)",
    "VACUUM ANALYZE customers, orders",
)
LOOKUP = "SELECT * FROM orders WHERE customer_id = :n"
RENAME = "UPDATE customers SET name = 'n' WHERE id = :n"
COMPUTE = "SELECT sum(i) FROM generate_series(1, 5000) AS i"
ENDLESS_ARRAY = "SELECT array_agg(text) FROM (SELECT repeat('x', 10000 + generate_series(1, 50000) % 2) AS text) AS t"
"""Takes 500 MB as quickly as PostgreSQL can."""
CGROUPS = Path("/sys/fs/cgroup")


def is_unified() -> bool:
    """True if the machine has cgroups of version 2."""
    return (CGROUPS / "cgroup.controllers").exists()


def plants(kind: Kind) -> Callable[[Plant], Plant]:
    def register(plant: Plant) -> Plant:
        PLANTS[plant.__name__] = kind, plant
        return plant

    return register


def paced(shop: Shop, application: str, script: str, per_second: int = 30) -> None:
    """Requests arrive at a fixed rate, as they do from users, so they queue when the server is slow."""
    shop.load(application, script, 4, "-R", str(per_second))


def control_group(shop: Shop, controller: str) -> Path:
    """Move the server into a new cgroup, which the sampler sees as its container's.

    It lies below the cgroup of the tests, whose limits therefore still apply. With version 2 it lies beside that
    cgroup, which cannot have both processes and children.
    """
    own = re.search(rf"[:,]{controller}(?:,\w+)*:/(.*)", Path("/proc/self/cgroup").read_text())
    group = CGROUPS / controller / (own[1] if own else "") / shop.folder.name
    home = group.parent
    try:
        if is_unified():
            home = CGROUPS / Path("/proc/self/cgroup").read_text().strip().removeprefix("0::/")
            group = (home if home == CGROUPS else home.parent) / shop.folder.name
            (group.parent / "cgroup.subtree_control").write_text(f"+{controller.replace('blkio', 'io')}")
        group.mkdir()
    except OSError as error:
        pytest.skip(f"needs the cgroup controller {controller}: {error.strerror}")

    def leave() -> bool:
        for pid in (group / "cgroup.procs").read_text().split():
            move(int(pid), home)
        return not (group / "cgroup.procs").read_text()

    shop.stack.callback(lambda: (eventually(leave), group.rmdir()))
    for pid in (shop.postmaster, *children(shop.postmaster)):
        move(pid, group)
    link = shop.group.root if is_unified() else shop.group.root / controller
    link.parent.mkdir(exist_ok=True)
    link.symlink_to(group)
    return group


def move(pid: int, group: Path) -> None:
    try:
        (group / "cgroup.procs").write_text(str(pid))
    except ProcessLookupError:
        return


@plants(Kind.IDLE_TRANSACTION)
def idle_transaction(shop: Shop) -> Iterator[None]:
    paced(shop, "webshop", RENAME)
    yield
    shop.connect("psql").execute("BEGIN; UPDATE customers SET name = 'a'")


@plants(Kind.QUEUED_DDL)
def ddl_behind_a_report(shop: Shop) -> Iterator[None]:
    yield
    shop.begin("report", "SELECT pg_sleep(600) FROM orders WHERE id = 1", until="wait_event = 'PgSleep'")
    shop.begin("migration", "ALTER TABLE orders ADD vat int")


@plants(Kind.MISSING_INDEX)
def new_query_without_index(shop: Shop) -> Iterator[None]:
    yield
    paced(shop, "shop 2.0", "SELECT * FROM orders WHERE note = md5(:n::text)")


@plants(Kind.DROPPED_INDEX)
def dropped_index(shop: Shop) -> Iterator[None]:
    yield
    shop.sql("DROP INDEX orders_customer_idx", application="cleanup")


@plants(Kind.CHANGED_PLAN)
def plan_changed_by_analyze(shop: Shop) -> Iterator[None]:
    yield
    # A sample that met only one value would give the same statistics.
    shop.sql("ALTER TABLE orders ALTER customer_id SET (n_distinct = 1), ALTER customer_id SET STATISTICS 1")
    # A value that the sample meets twice would become a common one, and limit the estimate of all others.
    eventually(lambda: "Seq Scan" in shop.sql("ANALYZE orders", f"EXPLAIN {LOOKUP.replace(':n', '1')}"))
    shop.sql("ALTER TABLE orders ALTER customer_id RESET (n_distinct)")


@plants(Kind.TEMPORARY_FILES)
def lower_work_mem(shop: Shop) -> Iterator[None]:
    paced(shop, "lists", "SELECT * FROM customers ORDER BY name OFFSET 1000 LIMIT 20")
    yield
    shop.configure("work_mem", "64kB")


@plants(Kind.MORE_CALLS)
def far_more_calls(shop: Shop) -> Iterator[None]:
    yield
    shop.load("mobile", LOOKUP, 8)


@plants(Kind.MORE_ROWS)
def far_more_rows(shop: Shop) -> Iterator[None]:
    shop.sql("CREATE TABLE events AS SELECT i AS tenant, 'x' AS body FROM generate_series(1, 1000) AS i")
    paced(shop, "feed", "SELECT * FROM events WHERE tenant = 7")
    yield
    shop.sql("INSERT INTO events SELECT 7, 'x' FROM generate_series(1, 150000)")


def queue_with_dead_rows(shop: Shop, options: str = "") -> Iterator[None]:
    shop.sql(f"CREATE TABLE jobs (id int) {options}")
    paced(shop, "queue", "SELECT min(id) FROM jobs", 100)
    yield
    shop.sql("INSERT INTO jobs SELECT generate_series(1, 500000)", "DELETE FROM jobs")


@plants(Kind.OLD_SNAPSHOT)
def old_snapshot(shop: Shop) -> Iterator[None]:
    shop.connect("bi export").execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    yield from queue_with_dead_rows(shop)


@plants(Kind.VACUUM_BEHIND)
def autovacuum_is_off(shop: Shop) -> Iterator[None]:
    # Wide rows keep the scan slow even after it has pruned them.
    yield from queue_with_dead_rows(shop, "WITH (autovacuum_enabled = off, fillfactor = 10)")


@plants(Kind.POOL_FULL)
def full_pool(shop: Shop) -> Iterator[None]:
    shop.sql(*SETUP, "ALTER ROLE shop PASSWORD 'shop'", user="postgres", dbname="postgres")
    host, port = free_address(), free_port("127.0.0.1")
    settings = {"CONNECTION_POOLER_DEFAULT_SIZE": "2", "CONNECTION_POOLER_EXTRA_SERVER_TLS_SSLMODE": "disable"}
    pod = shop.stack.enter_context(pooler_pod((host, port), ("127.0.0.1", shop.port), settings))
    shop.stack.callback(pod.terminate)
    yield
    script = "BEGIN;\nSELECT 1;\n\\sleep 300 ms\nCOMMIT;"
    shop.load("checkout", script, 10, f"host={host} port={port} dbname=shop password=shop")


@plants(Kind.NO_CONNECTIONS)
def no_connections(shop: Shop) -> Iterator[None]:
    yield
    exhaust_connections(shop)


def exhaust_connections(shop: Shop) -> None:
    with pytest.raises(psycopg.OperationalError, match="remaining connection slots"):
        [shop.connect("worker") for _ in range(100)]


@plants(Kind.CONNECTION_STORM)
def connection_for_each_request(shop: Shop) -> Iterator[None]:
    yield
    shop.load("php", "SELECT 1", 4, "--connect", "-R", "50")


@plants(Kind.WAL_FLOOD)
def flood_of_wal(shop: Shop) -> Iterator[None]:
    shop.configure("fsync", "on")
    shop.configure("max_wal_size", "48MB")
    paced(shop, "webshop", RENAME)
    yield
    shop.load("backfill", "UPDATE orders SET note = note WHERE id / 5000 = :client_id AND id < 20000", 4)


@plants(Kind.SLOW_DISK)
def slow_flushes(shop: Shop) -> Iterator[None]:
    shop.configure("fsync", "on")
    shop.configure("commit_siblings", "0")
    shop.load("webshop", RENAME, 8, "-R", "60")
    yield
    # This delays each flush. Throttling the writes to a shared disk could stall other processes.
    shop.configure("commit_delay", "100000")


@plants(Kind.CPU_LIMIT)
def cpu_limit(shop: Shop) -> Iterator[None]:
    group = control_group(shop, "cpu")
    paced(shop, "prices", COMPUTE, 80)
    yield
    (group / ("cpu.max" if is_unified() else "cpu.cfs_quota_us")).write_text("4000")


@plants(Kind.BUSY_NODE)
def busy_node(shop: Shop) -> Iterator[None]:
    paced(shop, "prices", COMPUTE, 80)
    yield
    cpu = {min(os.sched_getaffinity(0))}
    os.sched_setaffinity(shop.start([sys.executable, "-c", "while True: pass"], {}).pid, cpu)
    for pid in children(shop.postmaster):
        os.sched_setaffinity(pid, cpu)
        os.setpriority(os.PRIO_PROCESS, pid, 19)
    # The kernel may schedule by session first, and each process of PostgreSQL leads its own.
    for file in filter(Path.exists, (Path(f"/proc/{pid}/autogroup") for pid in children(shop.postmaster))):
        file.write_text("19")


@plants(Kind.COLD_CACHE)
def cold_cache(shop: Shop) -> Iterator[None]:
    shop.sql("CREATE EXTENSION pg_prewarm", "SELECT pg_prewarm('orders')", user="postgres")
    yield
    shop.control("restart")
    file = os.open(shop.data / shop.sql("SELECT pg_relation_filepath('orders')"), os.O_RDONLY)
    os.fsync(file)
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    device = os.fstat(file).st_dev
    os.close(file)
    # A network volume of modest speed.
    limit = control_group(shop, "blkio") / ("io.max" if is_unified() else "blkio.throttle.read_iops_device")
    limit.write_text(f"{os.major(device)}:{os.minor(device)} {'riops=' * is_unified()}40")
    paced(shop, "webshop", LOOKUP)


@plants(Kind.SLOW_STANDBY)
def stalled_standby(shop: Shop) -> Iterator[None]:
    (shop.folder / "wal").mkdir()
    server = f"host={shop.folder} port={shop.port} user=postgres application_name=shop1"
    standby = shop.start(
        [shop.programs / "pg_receivewal", "--synchronous", "-D", shop.folder / "wal", "-d", server], {}
    )
    shop.configure("synchronous_standby_names", "shop1")
    paced(shop, "webshop", RENAME)
    yield
    standby.send_signal(signal.SIGSTOP)


@plants(Kind.OUT_OF_MEMORY)
def killed_for_memory(shop: Shop) -> Iterator[None]:
    limit_memory(shop)
    yield
    connection = shop.connect("reports")
    connection.pgconn.send_query(f"SELECT pg_sleep(2); {ENDLESS_ARRAY}".encode())


def limit_memory(shop: Shop) -> Path:
    """Let the kernel enforce a limit on the server."""
    group = control_group(shop, "memory")
    limit, swap = ("max", "swap.max") if is_unified() else ("limit_in_bytes", "swappiness")
    (group / f"memory.{limit}").write_text(str(2**28))
    (group / f"memory.{swap}").write_text("0")
    return group
