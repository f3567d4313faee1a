"""The time and the space of masked branches, beside PostgreSQL's own ways to copy a database.

    .venv/bin/python benchmarks/branches.py [--megabytes 2048] [--tables 100] [--few 2] [--volumes FOLDER]

A source and a receiver of one member each run on localkube, and the operator has its default rate limit. Three of each
table's ten columns are hashed. A branch's time runs from the creation of its object to the answer of its first query.
The peers run between the same servers. A refresh counts from its request until the status lists it, and its peer also
runs ``VACUUM (FREEZE, ANALYZE)``.

For thin copies, ``--volumes`` names a folder on XFS, and POSTGRESQL_18 a build with ``file_copy_method = clone``. Full
copies need 12 times ``--few`` times the size. The exit code is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgjobs.keys import REFRESH_TEMPLATES
from tests.support.host.scratch import disk_folder
from tests.support.kube.tenant_objects import database_request, ready_condition, requests_path, secret_keys
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import platform
from tests.support.servers.postgresql_server import binaries

SAMPLES, ROW_BYTES, PATIENCE = 5, 200, 3600.0
HASHED, KEPT = ("email", "name", "street"), ("a", "b", "c", "d", "e", "f")
TABLE = """
CREATE TABLE t{number} AS SELECT n AS id, md5(n || 'e') AS email, md5(n || 'n') AS name, md5(n || 's') AS street,
       n AS a, n % 7 AS b, n * 3.5 AS c, now() AS d, n % 2 = 0 AS e, 'open' AS f FROM generate_series(1, {rows}) n;
ALTER TABLE t{number} ADD PRIMARY KEY (id)
"""


def until(holds: Callable[[], object], pause: float = 0.1) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError
        time.sleep(pause)


def timed(work: Callable[..., object], *arguments: Any) -> float:
    began = time.monotonic()
    work(*arguments)
    return time.monotonic() - began


class Bench:
    def __init__(self, source: Cluster, receiver: Cluster) -> None:
        self.source, self.receiver, self.api = source, receiver, receiver.api
        self.address, self.objects = receiver.service_address(), requests_path(receiver.api)

    @property
    def template(self) -> Any:
        template = self.receiver.resource["status"].get("templates", [{}])[0]
        if problem := template.get("problem") or template.get("copyProblem"):
            raise RuntimeError(problem)
        return template

    def run(self, statement: str) -> None:
        with self.receiver.connect() as session:
            session.execute(statement.encode())

    def keep_spares(self, count: int) -> None:
        self.receiver.change(
            templates={"shop": {"source": {"name": self.source.name, "database": "shop"}, "spares": count}}
        )
        until(lambda: self.template.get("refreshed") and self.template.get("spares", 0) == count)

    def refresh(self) -> None:
        self.receiver.annotate(REFRESH_TEMPLATES, "again")
        until(lambda: self.template.get("request"))

    def dump_and_restore(self) -> None:
        def login(cluster: Cluster, database: str) -> str:
            password = cluster.password("postgres")
            return f"host={cluster.service_address()} user=postgres password={password} dbname={database}"

        self.run("CREATE DATABASE peer TEMPLATE template0")
        dump = [binaries(18) / "bin/pg_dump", "-Fc", "-Z0", "-t", "public.t*", login(self.source, "shop")]
        with subprocess.Popen(dump, stdout=subprocess.PIPE) as dumping:
            restore = [binaries(18) / "bin/pg_restore", "-Ox1", "-d", login(self.receiver, "peer")]
            subprocess.run(restore, stdin=dumping.stdout, check=True)
        with self.receiver.connect(database="peer") as session:
            session.execute("VACUUM (FREEZE, ANALYZE)")

    def branch(self, count: int = 1) -> None:
        """Apply the objects at once, and run a query in each."""
        names = [f"pr-{number}" for number in range(count)]
        for name in names:
            manifest = database_request(f"default/{name}", f"default/{self.receiver.name}", **{"from": "shop"})
            self.api.call("POST", self.objects, manifest)
        for name in names:
            until(lambda path=f"{self.objects}/{name}": ready_condition(self.api.get(path))["status"] == "True", 0.02)  # type: ignore[misc]
            with psycopg.connect(secret_keys(self.api, f"{name}-postgres")["uri"], hostaddr=self.address) as session:
                session.execute("SELECT email FROM t0 WHERE id = 1")

    def delete_branches(self) -> None:
        for one in self.api.get(self.objects)["items"]:
            self.api.call("DELETE", f"{self.objects}/{one['metadata']['name']}")
        until(lambda: not self.receiver.ask("SELECT count(*) FROM pg_roles WHERE rolname ~ '^default_pr'"))

    def median(self, spares: int) -> float:
        seconds = []
        for _ in range(SAMPLES):
            self.keep_spares(spares)
            seconds.append(timed(self.branch))
            self.delete_branches()
        return statistics.median(seconds)


def used(folder: Path) -> int:
    """Return the bytes that a member's file system uses, without the member's WAL."""
    os.sync()
    return shutil.disk_usage(folder).used - sum(file.stat().st_size for file in folder.rglob("pg_wal/0*"))


def measure(bench: Bench, volume: Path, few: int) -> bool:
    bench.keep_spares(0)
    is_thin = bool(bench.template.get("thin"))
    print(f"template: {bench.template['size'] / 2**20:.0f} MiB; copies: {bench.template.get('fullBecause', 'thin')}")
    refresh, piped = timed(bench.refresh), timed(bench.dump_and_restore)
    print(f"a refresh: {refresh:.1f} s; pg_dump piped to pg_restore: {piped:.1f} s (goal: at most twice that)")
    bench.run("ALTER DATABASE peer ALLOW_CONNECTIONS false")
    copied = timed(bench.run, "CREATE DATABASE copied TEMPLATE peer")
    for database in ("copied", "peer"):
        bench.run(f"DROP DATABASE {database} (FORCE)")
    with_spare, without = bench.median(1), bench.median(0)
    print(f"with a spare: {with_spare:.2f} s; CREATE DATABASE: {copied:.1f} s (goal: 1 s, and a tenth of that)")
    print(f"without a spare: {without:.2f} s (goal for thin copies: 3 s)")
    short = timed(bench.branch, few)
    bench.delete_branches()
    before = used(volume)
    long = timed(bench.branch, 10 * few)
    mebibytes = (used(volume) - before) / 2**20
    print(f"{few} at once: {short:.1f} s; {10 * few}: {long:.1f} s, or {long / short:.1f} times as long (goal: 11)")
    print(f"disk of {10 * few} unused branches: {mebibytes:.0f} MiB (goal for thin copies: 5 MiB each)")
    goals = [refresh <= 2 * piped, with_spare <= min(1.0, copied / 10), long <= 11 * short]
    return all(goals) and (not is_thin or (without <= 3 and mebibytes <= 50 * few))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=2048, help="size of the source")
    parser.add_argument("--tables", type=int, default=100)
    parser.add_argument("--few", type=int, default=2, help="branches; ten times as many follow")
    parser.add_argument("--volumes", help="folder for the members' volumes")
    options = parser.parse_args()
    with platform({}) as place:
        if options.volumes:
            (claims := disk_folder("branches-", options.volumes)).chmod(0o755)
            shutil.rmtree(place.home / "claims", ignore_errors=True)
            (place.home / "claims").symlink_to(claims)
        del place.operator.command[place.operator.command.index("--kubeqps") :]
        place.operator.start()
        rules = dict.fromkeys(HASHED, "hash") | dict.fromkeys(KEPT, "keep")
        tables = {f"public.t{number}": rules for number in range(options.tables)}
        spec = {"numberOfInstances": 1, "volume": {"size": "100Gi"}, "users": {"shop": []}, "patroni": None}
        masking = {"shop": {"receivers": ["default/acid-preview"], "tables": tables}}
        source = Cluster(place.api, "acid-shop").create(**spec, databases={"shop": "shop"}, masking=masking)
        consent = {"namespaces": ["*"], "maxPerNamespace": 10 * options.few}
        receiver = Cluster(place.api, "acid-preview").create(**spec, databases={}, tenants=consent)
        for cluster in (source, receiver):
            cluster.wait_settled(members=1)
        rows = options.megabytes * 2**20 // ROW_BYTES // options.tables
        with source.connect(database="shop", user="shop") as session:
            for number in range(options.tables):
                session.execute(TABLE.format(number=number, rows=rows).encode())
            session.execute("VACUUM")
        return 0 if measure(Bench(source, receiver), place.volume(f"{receiver.name}-0"), options.few) else 1


if __name__ == "__main__":
    sys.exit(main())
