"""Clusters with two versions installed, their upgrade, and pods that die in the middle of it."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from localkube.node.sandbox import Sandbox
from tests.pgherd_instance.pods import DCS, INITDB, Pod, Pods, wait
from tests.support.servers.postgresql_server import binaries

SOURCE, TARGET = 15, int(os.environ.get("UPGRADE_TARGET", "18"))
"""Data of a current 15 needs a current target, which the pinned 18 is not."""

DEATHS = [
    f"{when}:{phase}" for phase in ("link", "linked", "exchange", "announce", "finish") for when in ("before", "after")
]
RETURNS = {"after:link", "before:linked"}
"""The phases that roll back, because ``pg_upgrade`` is not known to have finished."""
LOGICAL = {
    "postgresql": {},
    "bootstrap": {"initdb": INITDB, "dcs": {**DCS, "postgresql": {"parameters": {"wal_level": "logical"}}}},
}
"""The configuration that a logical upgrade needs."""
FILL = (
    "CREATE EXTENSION amcheck",
    "CREATE EXTENSION pg_trgm",
    "CREATE TABLE before (id int PRIMARY KEY, word text)",
    "CREATE INDEX ON before USING gin (word gin_trgm_ops)",
    "INSERT INTO before SELECT n, md5(n::text) FROM generate_series(1, 20000) AS n",
    "CREATE UNLOGGED TABLE scratch AS SELECT * FROM before",
    "CREATE TABLE counted (id serial PRIMARY KEY)",
    "ALTER SYSTEM SET work_mem = '5MB'",
)


def cluster(
    pods: Pods, scope: str, members: int, source: int = SOURCE, target: int = TARGET, **variables: str
) -> list[Pod]:
    """Return running members that have data and both versions installed."""
    variables = {"KUBERNETES_USE_CONFIGMAPS": "true", **variables}
    made = [pods.make(f"{scope}-{number}", source, **variables) for number in range(members)]
    for pod in made:
        (pod.root / f"usr/lib/postgresql/{target}").symlink_to(binaries(target))
    first, *others = made
    first.start()
    wait(f"{first.name} leads", first.is_primary, first)
    for pod in others:
        pod.start()
    first.sql(*FILL)
    for pod in others:
        wait(f"{pod.name} streams", pod.is_streaming, pod)
    return made


def job_program(pod: Pod) -> tuple[str, ...]:
    """Return the command that runs a job in the foreground. Its arguments are described in that file."""
    return pod.sandbox.python, "-P", str(Path(__file__).parents[1] / "foreground_job.py")


def upgrade(pod: Pod, members: int, *options: str, target: int = TARGET) -> str:
    """Run the job, and return its error output. Without options, Spilo's interface runs it."""
    program = job_program(pod) if options else ("python3", f"{pod.root}/scripts/inplace_upgrade.py")
    command = [*program, str(members), *options]
    try:
        return pod.run(f"PGVERSION={target}", *command)
    except subprocess.CalledProcessError as error:
        errors = [line for line in error.stderr.splitlines() if " ERROR " in line or line.startswith("psycopg")]
        return f"{error.returncode}: " + ("\n".join(errors) or error.stderr)


def report(pods: Pods, pod: Pod, name: str = "upgrade") -> dict[str, Any]:
    """Return the pod annotation that the operator reads."""
    annotations = pods.api.call("GET", f"pods/{pod.name}")["metadata"].get("annotations", {})
    return dict(json.loads(annotations.get(f"pgherd.io/{name}", "{}")))


def version(pod: Pod) -> int:
    return int(pod.sql("SHOW server_version_num")) // 10000


def serves(pod: Pod, major: int) -> bool:
    return pod.is_primary() and version(pod) == major


def follows(pod: Pod, major: int) -> bool:
    return pod.is_streaming() and version(pod) == major


def is_sound(pod: Pod, major: int) -> None:
    """Assert that all rows exist and that each index matches its table."""
    assert pod.sql("SELECT count(*), count(DISTINCT word) FROM before") == "20000|20000"
    program = pod.root / f"usr/lib/postgresql/{major}/bin/pg_amcheck"
    if major >= 14:
        pod.run(str(program), "--all", "--heapallindexed", "-h", sockets(pod), "-U", "postgres")
    else:
        pod.sql("SELECT bt_index_check('before_pkey', true)")


def sockets(pod: Pod) -> str:
    return pod.sql("SHOW unix_socket_directories")


def archives(pod: Pod) -> None:
    """Assert that new WAL reaches the archive."""
    # After a backup the file may be empty, and PostgreSQL does not switch an empty one.
    write = "SELECT pg_logical_emit_message(true, 'test', '')"
    written = pod.sql(write, "SELECT pg_walfile_name(pg_current_wal_lsn())", "SELECT pg_switch_wal()")
    segment = written.splitlines()[1]
    archived = f"SELECT last_archived_wal >= '{segment}' FROM pg_stat_archiver"
    wait("its WAL is archived", lambda: pod.sql(archived) == "t", pod)


def dying(sandbox: Sandbox, death: str) -> Mapping[str, str]:
    """Return the variables that make a pod die at that point."""
    return {"PGHERD_TEST_DEATH": death, "PYTHONPATH": f"{Path(__file__).parents[2] / 'dying'}:{sandbox.pythonpath}"}


def restarted(pod: Pod, death: str) -> Mapping[str, str]:
    """Restart the pod so that it dies at that point, and return its previous variables."""
    pod.signal(signal.SIGTERM)
    pod.ended()
    previous = pod.variables
    pod.variables = {**previous, **dying(pod.sandbox, death)}
    pod.start()
    wait("it leads again", pod.is_primary, pod)
    return previous


def survives(pod: Pod, death: str, *options: str) -> None:
    """Kill the pod at the start of a phase and restart it. One version must serve, with all rows."""
    previous = restarted(pod, death)
    upgrade(pod, 1, *options)
    wait("it dies", lambda: pod.process is not None and pod.process.poll() is not None, pod, lives=False)
    pod.end()
    pod.variables = previous
    pod.start()
    wait("it serves", pod.is_primary, pod)
    expected = SOURCE if death in RETURNS else TARGET
    assert version(pod) == expected
    if expected == SOURCE:
        # pg_amcheck reports a table as damaged that is dropped under it.
        left = "SELECT count(*) FROM pg_namespace WHERE nspname = 'pgherd_upgrade'"
        wait("the upgrade's own tables are dropped", lambda: pod.sql(left) == "0", pod)
    is_sound(pod, expected)
    if expected == SOURCE:
        assert upgrade(pod, 1, *options) == ""
        wait("the new version serves", lambda: serves(pod, TARGET), pod)
        is_sound(pod, TARGET)
