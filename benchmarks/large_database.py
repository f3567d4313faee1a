"""One large database is backed up, proved, restored, given a replica, rebuilt and upgraded, within a memory limit.

    PGHERD_TEST_KUBERNETES=1 python3 hack/kubernetes enter .venv/bin/python benchmarks/large_database.py

Needs ``make kubernetes images``, and disk space for three and a half times the database. The archive is an S3 store,
and PostgreSQL has its default parameters. The output has each step's duration, the estimates and the progress that the
user saw, and the pods' highest anonymous memory. The store shares the cores and the disk. With less space, the
upgrade keeps no previous data. The run fails if the compared rows differ, or if a container restarts.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.host.polling import eventually
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import ApiRefusal, Platform, platform

NAME = "large"
LONGEST = 3600.0
CONFIGURATION = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "backup_proof_schedule": "* * * * *"}
ROWS_OF_A_GIGABYTE = 1_830_000
"""Their pages compress about 3 to 1."""
BIG = """
CREATE TABLE big_{0} AS SELECT n, rpad(encode(sha512(int8send(n * 1000 + {0})), 'hex'), 480) AS content
FROM generate_series(1, {1}::int8) n"""
SMALL = "CREATE TABLE small_{0} (id int PRIMARY KEY, note text); INSERT INTO small_{0} VALUES ({0}, 'row');"
TABLES_AT_ONCE = 200
CONTENT = """
SELECT ARRAY[count(*), sum(hashtext(content)), (SELECT count(*) FROM pg_tables WHERE tablename ~ '^(small|big)_')]
FROM big_0"""
WAITING_WAL = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'"
STREAMING = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn IS NOT NULL"
WRITTEN = "CREATE TABLE written (number bigint PRIMARY KEY, at timestamptz DEFAULT clock_timestamp())"
PAUSE = "SELECT max(gap) FROM (SELECT at - lag(at) OVER (ORDER BY number) AS gap FROM written) gaps"


@dataclass
class Run:
    place: Platform
    cluster: Cluster

    def pgherd(self, *words: str) -> None:
        """Run a command, and print its lines with their times."""
        where = ["--kubeconfig", str(self.place.kubeconfig), "-n", self.place.api.namespace]
        began, command = time.monotonic(), [sys.executable, "-m", "pgherd.cli", *where, *words]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as program:
            for line in program.stdout or ():
                print(f"  {time.monotonic() - began:4.0f} s  {line.rstrip()}", flush=True)
        assert program.returncode == 0, f"pgherd {words[0]} failed"

    def pods(self) -> dict[str, dict[str, object]]:
        return {
            one["metadata"]["name"]: one["status"] for one in self.place.api.get(f"{self.place.core}/pods")["items"]
        }

    @contextlib.contextmanager
    def step(self, title: str) -> Iterator[None]:
        print(title, flush=True)
        began, ended, highest = time.monotonic(), threading.Event(), [0]

        def watch() -> None:
            while not ended.wait(3.0):
                with contextlib.suppress(ApiRefusal):
                    highest.extend(anonymous_memory(self.place.pids(pod)) for pod in self.pods())

        (watcher := threading.Thread(target=watch)).start()
        try:
            yield
        finally:
            ended.set()
            watcher.join()
        print(f"= {title}: {time.monotonic() - began:.0f} s, {max(highest) >> 10} MiB", flush=True)
        restarts = re.findall(r'"restartCount": ([1-9])', json.dumps(self.pods()))
        assert not restarts, self.pods()

    def wait(self, what: str, ready: Callable[[], object]) -> None:
        def slowly() -> object:
            time.sleep(2)
            return ready()

        eventually(slowly, what, LONGEST, ignored=(psycopg.OperationalError, ApiRefusal))

    def fill(self, gigabytes: int, tables: int) -> None:
        with self.cluster.connect() as session:
            session.execute(WRITTEN)
            for first in range(0, tables, TABLES_AT_ONCE):
                session.execute("".join(map(SMALL.format, range(first, first + TABLES_AT_ONCE))))
            for number in range(gigabytes):
                session.execute(BIG.format(number, ROWS_OF_A_GIGABYTE))
                self.wait("the WAL is archived", lambda: not self.cluster.ask(WAITING_WAL))
        print(f"  {self.cluster.ask('SELECT pg_database_size(current_database())') / 1e9:.1f} GB")

    def prove(self) -> None:
        self.cluster.change(enableBackupProof=True)
        jobs = f"{self.place.api.root('batch/v1')}/jobs"
        self.wait("the proof starts", lambda: self.place.api.get(jobs)["items"])
        with self.step("proof"):
            self.wait("the proof ends", lambda: self.cluster.condition("BackupProved").get("status") == "True")
        self.cluster.change(enableBackupProof=False)
        self.pgherd("backups", NAME)

    def restore(self) -> None:
        """Restore the time between an update of 0.5 GB and a deletion."""
        with self.cluster.connect() as session:
            session.execute("UPDATE big_0 SET content = upper(content) WHERE n <= %s", [ROWS_OF_A_GIGABYTE // 2])
            expected, at = self.cluster.ask(CONTENT), self.cluster.ask("SELECT clock_timestamp()").isoformat()
            session.execute("DELETE FROM big_0 WHERE n < 1000")
        self.pgherd("restore", NAME, "--at", at, "--in-place", "--dry-run")
        with self.step("restore to a point in time"):
            self.pgherd("restore", NAME, "--at", at, "--yes")
        restored = Cluster(self.place.api, f"{NAME}-then")
        assert restored.ask(CONTENT) == expected
        self.pgherd("delete", restored.name, "--yes")
        self.wait("its volume is gone", lambda: not restored.children("persistentvolumeclaims"))

    def is_whole(self) -> bool:
        return len(self.cluster.pods()) == 2 and self.cluster.settled() and self.cluster.ask(STREAMING) == 1

    def require_equal_members(self) -> None:
        addresses = [pod["status"]["podIP"] for pod in self.cluster.pods().values()]
        first, second = (self.cluster.ask(CONTENT, address) for address in addresses)
        assert first == second


def anonymous_memory(pids: dict[int, str]) -> int:
    """Return KiB, including PostgreSQL's shared memory."""
    total = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            text = Path(f"/proc/{pid}/smaps_rollup").read_text()
            total += sum(map(int, re.findall(r"Pss_(?:Anon|Shmem): +(\d+)", text)))
    return total


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gigabytes", type=int, default=15)
    parser.add_argument("--tables", type=int, default=20_000)
    parser.add_argument("--limit", default="1Gi")
    options = parser.parse_args()
    with platform(CONFIGURATION) as place:
        place.operator.start()
        cluster = Cluster(place.api, NAME).create(
            numberOfInstances=1,
            postgresql={"version": "17"},
            volume={"size": f"{3 * options.gigabytes + 5}Gi"},
            resources={"requests": {"cpu": "100m", "memory": options.limit}, "limits": {"memory": options.limit}},
            patroni={"ttl": 30, "loop_wait": 10, "retry_timeout": 10},
        )
        run = Run(place, cluster)
        run.wait("it has a backup", lambda: cluster.settled() and cluster.condition("BackedUp").get("status") == "True")
        with run.step("load"):
            run.fill(options.gigabytes, options.tables)
        with run.step("backup"):
            run.pgherd("backup", NAME, "--yes")
        run.prove()
        run.restore()
        with run.step("new replica"):
            run.pgherd("scale", NAME, "2", "--yes")
            run.wait("it streams", run.is_whole)
        with run.step("rebuild"):
            run.pgherd("rebuild", NAME, "1", "--yes")
            run.wait("it streams", run.is_whole)
        run.require_equal_members()
        expected = cluster.ask(CONTENT)
        with run.step("upgrade"), Writer(cluster) as writer:
            run.pgherd("upgrade", NAME, "--to", "18", "--yes")
            run.wait("it streams", run.is_whole)
        print(f"  writes paused for {cluster.ask(PAUSE).total_seconds():.0f} s")
        assert not writer.lost()
        assert cluster.ask(CONTENT) == expected
        run.require_equal_members()


if __name__ == "__main__":
    main()
