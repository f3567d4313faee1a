"""CPU overhead of pgherd on a busy cluster, relative to PostgreSQL's CPU.

    .venv/bin/python benchmarks/overhead.py [SECONDS]

pgbench writes to a cluster of two members on localkube, which archives to a folder. The operator and all processes in
the members' pods are counted, including exited children. The ratios also hold on a busy machine.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers.postgresql_server import binaries

POSTGRESQL = "PostgreSQL"
KINDS = {"postgres:": POSTGRESQL, "bin/postgres ": POSTGRESQL, "instance.patroni": "Patroni", "pgarchive": "archiver"}
"""Part of a command line → the component that the process belongs to."""


def cpu(pid: int) -> int:
    """Return the clock ticks of a process and its exited children."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15]))


def costs(machine: Platform, cluster: Cluster) -> Counter[str]:
    assert machine.operator.running is not None
    found = Counter({"operator": cpu(machine.operator.running.pid)})
    for pod in cluster.pods():
        for pid, command in machine.pids(pod).items():
            kind = next((kind for part, kind in KINDS.items() if part in command), "rest of the pods")
            with contextlib.suppress(OSError):
                found[kind] += cpu(pid)
    return found


def files(archive: Path) -> int:
    """Count the archived WAL files."""
    return sum(1 for _ in archive.rglob("wal_005/*"))


def main() -> None:
    seconds = sys.argv[1] if sys.argv[1:] else "60"
    with platform({}) as machine:
        machine.operator.start()
        cluster, archive = Cluster(machine.api, "acid-busy"), machine.home / "archive"
        archive.mkdir()
        archive.chmod(0o777)
        variable = {"name": "WALG_FILE_PREFIX", "value": str(archive)}
        cluster.create(env=[variable], patroni={"ttl": 30, "loop_wait": 10, "retry_timeout": 10})
        cluster.wait_settled(members=2)
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a base backup")
        pgbench = [str(binaries(18) / "bin" / "pgbench"), "-h", cluster.service_address(), "-U", "postgres"]
        password = {**os.environ, "PGPASSWORD": cluster.password("postgres")}
        subprocess.run([*pgbench, "-i", "-q", "-s", "20", "postgres"], env=password, check=True, capture_output=True)
        with cluster.connect() as session:
            # A checkpoint causes full-page writes, so there is enough WAL to archive.
            session.execute("CHECKPOINT")
        before, archived = costs(machine, cluster), files(archive)
        subprocess.run([*pgbench, "-n", "-c", "4", "-T", seconds, "postgres"], env=password, check=True)
        spent = costs(machine, cluster)
        spent.subtract(before)
        print(f"{files(archive) - archived} WAL files were archived meanwhile")
    for kind, ticks in spent.most_common():
        share = ticks / spent[POSTGRESQL]
        print(f"{kind:18} {ticks / os.sysconf('SC_CLK_TCK'):6.2f} s of CPU, {share:7.2%} of PostgreSQL's")


if __name__ == "__main__":
    main()
