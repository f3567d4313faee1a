"""Everyday tasks beside their floors, for this checkout and the last release in one run.

    .venv/bin/python benchmarks/everyday.py [TASK...] [--megabytes 30 300] [--manifests plain create] [--versions now]

Each version gets its own localkube, with two members of PostgreSQL 17 and an S3 store that answers 30 ms late. The
manifest is the README's, or that of ``pgherd create``. A task ends when its result is usable, as a client sees it.
Commands that only read take the median of five. The console's tasks are clicked in Chromium. An earlier version skips
the tasks that it lacks.

* The floor is the same work with PostgreSQL's own programs on a plain server with the same rows, or one ``get``. It has
  no TLS, archive or checks, so a ratio of 1 is out of reach.
* CPU is that of everything that runs: the command, localkube, the operator, the pods and the store.
* Requests are those that reach the store, from all pods.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import os
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import psutil
import psycopg
import yaml

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.pgarchive import databases
from tests.pgarchive.databases import Database
from tests.pgherd_instance.jobs.transfer.servers import PASSWORD, managed, run
from tests.support.clients.browser import chromium
from tests.support.host.addresses import free_port
from tests.support.host.releases import RELEASES
from tests.support.kube.tenant_objects import database_request, requests_path, secret_keys
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import ApiRefusal, Platform, eventually, platform
from tests.support.platform.slow_site import LATENCY, wait_archived
from tests.support.servers.postgresql_server import binaries
from tests.support.stores.object_stores import BUCKET, S3_KEYS, Servers
from tests.support.stores.slow_store import DelayingProxy
from tests.system.e2e.commands import done

NAME, DATABASE, MAJOR = "acid-shop", "shop", 17
TABLE = """
CREATE TABLE orders AS SELECT n::bigint AS id, md5(n::text) AS token, repeat(md5((-n)::text), 13) AS note
FROM generate_series(1, {}) n; ALTER TABLE orders ADD PRIMARY KEY (id)"""
ROWS_IN_MEGABYTE = 1953
READING = (
    "get",
    "status",
    "password",
    "connect",
    "history",
    "slow",
    "backups",
    "doctor",
    "why",
    "plan",
    "advise",
    "logs",
)
NEW_READING = (("sessions", NAME), ("wait", NAME), ("get", "--audit"))
PAGES = ("", "/performance", "/history", "/recovery", "/logs", "/access", "/configuration", "/edit")
POLL_INTERVAL = 0.05

Work = Callable[[], object]


@dataclass
class Bench:
    """One version with one cluster, and the plain server of the floors."""

    place: Platform
    line: DelayingProxy
    manifest: dict[str, Any]
    floor: Database
    tasks: list[str]
    table: str
    is_checkout: bool

    @property
    def cluster(self) -> Cluster:
        return Cluster(self.place.api, NAME)

    def run(self, *words: str) -> str:
        return done(self.place, *words)

    def is_chosen(self, title: str) -> bool:
        return not self.tasks or title.split()[0] in self.tasks

    def measure(self, title: str, work: Work, floor: Work | None = None, times: int = 1) -> None:
        """Print one line, if the task was chosen."""
        if not self.is_chosen(title):
            return
        cpu, requests = processor_seconds(), self.line.requests.value
        seconds = timed(work, times)
        costs = f"{(processor_seconds() - cpu) / times:6.1f} {(self.line.requests.value - requests) // times:8}"
        lowest = timed(floor, times) if floor else 0.0
        ratio = f"{lowest:6.2f} {seconds / lowest:6.1f}" if floor else " " * 13
        print(f"{title:34} {seconds:7.2f} {ratio} {costs}", flush=True)

    def program(self, name: str, *arguments: object) -> None:
        """Run one of PostgreSQL's programs against the plain server."""
        ended = self.floor.program(name, "-h", self.floor.folder, "-U", "postgres", *arguments)
        assert ended.returncode == 0, ended.stderr


def timed(work: Work, times: int) -> float:
    def once() -> float:
        began = time.monotonic()
        work()
        return time.monotonic() - began

    return statistics.median(once() for _ in range(times))


def processor_seconds() -> float:
    """Return the CPU of all descendants. This process adopts the orphans among them."""
    total = sum(os.times()[2:4])
    for process in psutil.Process().children(recursive=True):
        with contextlib.suppress(psutil.Error):
            total += sum(process.cpu_times()[:4])
    return total


def until(is_true: Callable[[], object]) -> None:
    """Wait more closely than the tests do."""
    deadline = time.monotonic() + 600
    while time.monotonic() < deadline:
        with contextlib.suppress(psycopg.Error, ApiRefusal, KeyError):
            if is_true():
                return
        time.sleep(POLL_INTERVAL)
    raise TimeoutError


def everywhere(cluster: Cluster, parameter: str, value: str) -> None:
    """Wait until both members have the value."""

    def is_loaded() -> bool:
        hosts = [pod["status"]["podIP"] for pod in cluster.pods().values()]
        return [cluster.ask(f"SHOW {parameter}", host) for host in hosts] == [value] * 2

    until(is_loaded)


def writes(cluster: Cluster) -> None:
    until(lambda: cluster.ask("SELECT txid_current()"))


def read(bench: Bench) -> None:
    def get() -> None:
        bench.run("get")

    commands = [(command,) if command in ("get", "doctor") else (command, NAME) for command in READING]
    for words in (*commands, *(NEW_READING if bench.is_checkout else ())):
        end, title = [*bench.place.program, *words], " ".join(words).removesuffix(f" {NAME}")
        bench.measure(title, lambda end=end: subprocess.run(end, capture_output=True, check=False), get, 5)
    bench.measure("psql", lambda: bench.run("psql", NAME, "-c", "SELECT 1"), get, 5)
    bench.measure("set --dry-run", lambda: bench.run("set", NAME, "volume.size=20Gi", "--dry-run"), get, 5)
    bench.measure("scale --dry-run", lambda: bench.run("scale", NAME, "3", "--dry-run"), get, 5)


def browse(bench: Bench) -> None:
    if not bench.is_chosen("console"):
        return
    command = [*bench.place.program, "console", "--no-browser", "--port", str(port := free_port())]
    home, cluster = f"http://127.0.0.1:{port}/clusters/default/{NAME}", bench.cluster
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as console, chromium() as browser:
        page = browser.new_page()

        def carry_out(task: str) -> None:
            page.goto(f"{home}/{task}")
            with page.expect_navigation():
                page.locator("main form button").click()
            page.locator("#operations tr", has_text=re.compile(task, re.IGNORECASE)).get_by_text("Succeeded").wait_for()
            writes(cluster)

        try:
            page.goto(console.stdout.readline().split()[-1])
            for path in PAGES:
                bench.measure(f"console {path or '/'}", lambda path=path: page.request.get(home + path).body(), times=5)
            for task in ("backup", "switchover") if bench.is_checkout else ():
                bench.measure(f"console {task}", lambda task=task: carry_out(task))
                cluster.wait_settled(members=2)
        finally:
            console.terminate()


def change(bench: Bench) -> None:
    cluster, floor = bench.cluster, bench.floor

    def by_command(parameter: str, value: str) -> None:
        bench.run("set", NAME, f"postgresql.parameters.{parameter}={value}", "--yes")
        everywhere(cluster, parameter, value)

    def by_patch(parameter: str, value: str) -> None:
        cluster.change(postgresql={"parameters": {parameter: value}})
        everywhere(cluster, parameter, value)

    def reload() -> None:
        bench.program("psql", "-c", "ALTER SYSTEM SET work_mem = '5MB'", "-c", "SELECT pg_reload_conf()")

    def restart() -> None:
        floor.stop()
        floor.start()

    def switch_over() -> None:
        bench.run("switchover", NAME, "--yes")
        writes(cluster)

    for title, work, lowest in (
        ("reload by set", lambda: by_command("work_mem", "5MB"), reload),
        ("reload by the manifest", lambda: by_patch("work_mem", "6MB"), reload),
        ("restart by set", lambda: by_command("max_connections", "150"), restart),
        ("restart by the manifest", lambda: by_patch("max_connections", "160"), restart),
        ("restart for a lower limit", lambda: by_patch("max_connections", "90"), restart),
        ("switchover", switch_over, restart),
    ):
        bench.measure(title, work, lowest)
        cluster.wait_settled(members=2)


def back_up(bench: Bench) -> None:
    copy, file = bench.floor.folder / "copy", bench.place.home / "shop.dump"

    def base_backup() -> None:
        shutil.rmtree(copy, ignore_errors=True)
        bench.program("pg_basebackup", "-D", copy, "--checkpoint=fast")

    def copy_and_start() -> None:
        with databases.place(MAJOR) as other:
            bench.program("pg_basebackup", "-D", other.data, "--checkpoint=fast")
            with other.running():
                pass

    def restore_dump() -> None:
        bench.program("pg_restore", "--clean", "-d", "postgres", copy.with_name("d"))

    def restore() -> None:
        bench.run("restore", NAME, "--in-place", "--at", "latest", "--yes")
        writes(bench.cluster)

    bench.measure("backup", lambda: bench.run("backup", NAME, "--yes"), base_backup)
    dump = ("dump", NAME, "-d", DATABASE, "-f", str(file), "--yes")
    bench.measure("dump", lambda: bench.run(*dump), lambda: bench.program("pg_dump", "-Fc", "-f", copy.with_name("d")))
    bench.measure(
        "clone", lambda: bench.run("clone", NAME, "--at", "latest", "--as", "acid-copy", "--yes"), copy_and_start
    )
    if bench.place.api.find((clone := Cluster(bench.place.api, "acid-copy")).path):
        for title, words in (
            ("recover a table", ("recover", NAME, "--from", clone.name, "-d", DATABASE, "-t", "public.orders")),
            ("load", ("load", NAME, "-d", DATABASE, "-f", str(file))),
        ):
            if bench.is_chosen(title) and bench.is_chosen("dump"):
                with bench.cluster.connect(database=DATABASE) as session:
                    session.execute("DROP TABLE orders")
                bench.measure(title, lambda words=words: bench.run(*words, "--yes"), restore_dump)
        clone.destroy()
        eventually(lambda: not clone.pods(), "the clone is gone")
    if bench.is_chosen("standby"):
        back_up_standby(bench, base_backup)
    wait_archived(bench.cluster)
    bench.measure("restore in place", restore, copy_and_start)
    bench.cluster.wait_settled(members=2)
    with contextlib.suppress(AssertionError):  # there may be no previous data
        bench.run("restore", NAME, "--confirm", "--yes")


def back_up_standby(bench: Bench, floor: Work) -> None:
    standby = Cluster(bench.place.api, "acid-standby")
    secret = f"{standby.core}/secrets/%s.{NAME}.credentials.postgresql.acid.zalan.do"
    for role in ("postgres", "standby"):
        original = bench.place.api.get(secret % role)
        name = original["metadata"]["name"].replace(NAME, standby.name)
        bench.place.api.call("POST", f"{standby.core}/secrets", {"metadata": {"name": name}, "data": original["data"]})
    spec = {"numberOfInstances": 1, "standby": {"standby_host": NAME}, "enableConnectionPooler": False}
    own = {"metadata": {"name": standby.name}, "spec": bench.manifest["spec"] | spec}
    bench.place.api.call("POST", standby.resources, bench.manifest | own)
    eventually(lambda: standby.condition("BackedUp").get("status") == "True", "the standby has a backup")
    with bench.cluster.connect() as session:  # a standby's backup needs a new checkpoint
        session.execute("SELECT pg_switch_wal() FROM txid_current()")
        session.execute("CHECKPOINT")
    bench.measure("standby backup", lambda: bench.run("backup", standby.name, "--yes"), floor)
    standby.destroy()
    eventually(lambda: not standby.pods(), "the standby is gone")


def serve_teams(bench: Bench) -> None:
    cluster, api = bench.cluster, bench.place.api

    def request(name: str, **spec: str) -> None:
        api.call("POST", requests_path(api), database_request(f"default/{name}", f"default/{NAME}", **spec))
        address = cluster.service_address()
        until(lambda: psycopg.connect(secret_keys(api, f"{name}-postgres")["uri"], hostaddr=address).close() or True)

    if not bench.is_chosen("tenant"):
        return
    cluster.wait_settled(members=2)
    cluster.change(tenants={"namespaces": ["default"]})
    cluster.wait_settled(members=2)
    # The upgrade has used up the other plain server.
    with databases.source(MAJOR) as new, new.database.running():
        floor = partial(replace(bench, floor=new.database).program, "createdb")
        bench.measure("tenant", lambda: request("wiki"), partial(floor, "wiki"))
        if bench.is_checkout:  # branches.py has the branches of a template
            bench.measure("tenant with from: empty", lambda: request("ci", **{"from": "empty"}), partial(floor, "ci"))


def move_in(bench: Bench) -> None:
    if not bench.is_chosen("import"):
        return
    with managed(MAJOR, listen_addresses=bench.place.own_address) as service:
        run(service, "postgres", "CREATE DATABASE imported OWNER app")
        run(service, "imported", bench.table, "app")
        os.environ["PGPASSWORD"] = PASSWORD
        url = f"postgresql://master@{service.host}:{service.port}/imported"
        bench.measure("import until it can switch", lambda: bench.run("import", NAME, "--from", url, "--yes"))
        for step in ("--switch", "--confirm"):
            bench.measure(f"import {step}", lambda step=step: bench.run("import", NAME, step, "--yes"))
        del os.environ["PGPASSWORD"]


def stop_and_upgrade(bench: Bench) -> None:
    cluster, floor = bench.cluster, bench.floor

    def wake() -> None:
        bench.run("wake", NAME, "--yes")
        writes(cluster)

    def upgrade() -> None:
        bench.run("upgrade", NAME, "--to", str(MAJOR + 1), "--yes")
        writes(cluster)

    def pg_upgrade() -> None:
        floor.stop()
        with databases.source(MAJOR + 1) as new:
            old = ("-b", binaries(MAJOR) / "bin", "-d", floor.data)
            ended = new.database.program("pg_upgrade", *old, "-D", new.database.data, "-U", "postgres", "--link")
            assert ended.returncode == 0, ended.stdout
            with new.database.running():
                pass

    if bench.is_chosen("wake"):
        bench.run("hibernate", NAME, "--yes")
        eventually(lambda: not cluster.pods(), "the members have stopped")
        floor.stop()
        bench.measure("wake", wake, floor.start)
        cluster.wait_settled(members=2)
    bench.measure("upgrade", upgrade, pg_upgrade)


def manifest_of(place: Platform, kind: str, store: str) -> dict[str, Any]:
    printed = ("create", NAME, "--members", "2", "--database", DATABASE, "--dry-run")
    text = subprocess.check_output([*place.program, *printed], stderr=subprocess.DEVNULL) if kind == "create" else ""
    manifest: dict[str, Any] = yaml.safe_load(text) or plain(NAME)
    manifest["spec"]["postgresql"]["version"] = str(MAJOR)
    manifest["spec"]["backup"] = {"destination": f"s3://{BUCKET}", "secretName": "store", "endpoint": store}
    manifest["spec"]["volume"]["size"] = "10Gi"
    return manifest


@contextlib.contextmanager
def bench_of(release: str, kind: str, megabytes: int, tasks: list[str]) -> Iterator[Bench]:
    with contextlib.ExitStack() as stack:
        servers = stack.enter_context(Servers())
        line = stack.enter_context(contextlib.closing(DelayingProxy(servers.variables("s3", "")["AWS_ENDPOINT"])))
        line.seconds.value = LATENCY
        place = stack.enter_context(platform({"enable_server_certificates": True}, release=release))
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": "store"}, "stringData": S3_KEYS})
        place.operator.start()
        floor = stack.enter_context(databases.source(MAJOR)).database
        floor.start()
        stack.callback(floor.stop)
        manifest, table = manifest_of(place, kind, line.address), TABLE.format(megabytes * ROWS_IN_MEGABYTE)
        bench = Bench(place, line, manifest, floor, [*tasks, "create"] if tasks else [], table, not release)
        cluster = bench.cluster

        def create() -> None:
            place.api.call("POST", cluster.resources, bench.manifest)
            until(lambda: cluster.ask("SELECT 1", database=DATABASE))

        def initdb() -> None:
            with databases.source(MAJOR) as new, new.database.running():
                pass

        bench.measure("create", create, initdb)
        cluster.wait_settled(members=2)
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
        with cluster.connect(database=DATABASE) as session, floor.connect() as own:
            for one in (session, own):
                one.execute(table)
                one.execute("CHECKPOINT")
        wait_archived(cluster)
        yield bench


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("tasks", nargs="*", help="first words of the lines, such as backup; by default all")
    parser.add_argument("--megabytes", type=int, nargs="+", default=[30, 300])
    parser.add_argument("--manifests", nargs="+", choices=("plain", "create"), default=["plain", "create"])
    parser.add_argument("--versions", nargs="+", default=[RELEASES[-1], "now"])
    options = parser.parse_args()
    for megabytes, kind, version in itertools.product(options.megabytes, options.manifests, options.versions):
        print(f"\n{f'{version}, {kind}, {megabytes} MB':34} seconds  floor  ratio    CPU requests", flush=True)
        with bench_of("" if version == "now" else version, kind, megabytes, options.tasks) as bench:
            for part in (read, browse, change, back_up, stop_and_upgrade, serve_teams, move_in):
                part(bench)


if __name__ == "__main__":
    main()
