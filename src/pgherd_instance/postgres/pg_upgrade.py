"""Runs ``pg_upgrade`` and extracts its error messages."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from pgarchive.memory import CONTAINER
from pgarchive.processors import usable_cores
from pgherd_instance.postgres.data_directory import LIMITS, control
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.replay import LOCKS, NO_WORKERS

# Options for the servers that pg_upgrade starts: no archiving, no subscriptions or jobs, and a readable log.
SETTINGS = {"archive_mode": "off", "logging_collector": "off", "log_destination": "stderr", "ssl": "off", **NO_WORKERS}
OPTIONS = " ".join(f"-c {name}={value}" for name, value in SETTINGS.items())
JOB = 128 << 20
"""Bytes of memory for one ``pg_restore`` and its session."""
MOST_PROCESSES = 100_000
_FILE = re.compile(r'^(\S+\.(?:txt|log))$|"([^"]+\.log)"')
SHOWN = 20
"""Number of lines quoted from each file that an error refers to."""


def pg_upgrade(layout: InstanceLayout, source: str, target: str, *, check: bool = False) -> str:
    """Run ``pg_upgrade --link``, and return why it failed, or ''. ``check`` changes nothing, and the server may run."""
    directory = layout.directory / "work"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700, parents=True)
    jobs = max(1, min(usable_cores(), CONTAINER.usage().spare // JOB))
    # A socket path is limited to 107 bytes.
    with tempfile.TemporaryDirectory(prefix="pgu-") as sockets:
        command = [
            layout.program(target, "pg_upgrade"),
            f"--old-datadir={layout.data}",
            f"--new-datadir={layout.new}",
            f"--old-bindir={layout.bin_dir(source)}",
            f"--new-bindir={layout.bin_dir(target)}",
            f"--username={layout.superuser.name}",
            f"--jobs={jobs}",
            f"--socketdir={sockets}",
            f"--old-options={OPTIONS} {room_for_locks(layout, source, jobs)}",
            f"--new-options={OPTIONS}",
            "--link",
            *(["--check"] if check else []),
        ]
        done = run(layout, command, directory)
    return error_message(done, directory) if done.returncode else ""


def room_for_locks(layout: InstanceLayout, source: str, jobs: int) -> str:
    """Return the option with which the old server can lock all tables of the databases that are dumped at once.

    Its lock table grows with the number of possible processes. Those for autovacuum never start during an upgrade.
    Unlike ``max_locks_per_transaction``, their number is not recorded in the WAL, where it would stop the replicas if
    the upgrade failed.
    """
    counts = sorted(sum(name.isdecimal() for name in os.listdir(one)) for one in _databases(layout.data))
    each = min(int(control(layout, layout.data).get(LIMITS["max_locks_per_transaction"], LOCKS)), int(LOCKS))
    name = "autovacuum_worker_slots" if int(source) >= 18 else "autovacuum_max_workers"
    return f"-c {name}={min(16 + sum(counts[-jobs:]) // each, MOST_PROCESSES)}"


def _databases(data: Path) -> list[Path]:
    """Return the directories with the files of one database in one tablespace."""
    return [one for pattern in ("base/*", "pg_tblspc/*/*/*") for one in data.glob(pattern) if one.name.isdecimal()]


def error_message(done: subprocess.CompletedProcess[str], directory: Path) -> str:
    """Return the output after the last passed check, with the end of each file in ``directory`` that it names."""
    lines = [line.strip() for line in f"{done.stdout}\n{done.stderr}".splitlines()]
    passed = [number for number, line in enumerate(lines) if re.search(r"\s{2,}ok$", line)]
    kept: list[str] = []
    for line in lines[passed[-1] + 1 if passed else 0 :]:
        if line.startswith("Failure, exiting"):
            break
        if line:
            kept.append(re.sub(r"\s{2,}", ": ", line))
        if file := _FILE.search(line):
            kept += _tail(directory / (file[1] or file[2]))
    return f"pg_upgrade: {' '.join(kept)}"


def _tail(file: Path) -> list[str]:
    try:
        return [line.strip() for line in file.read_text(errors="replace").splitlines()[-SHOWN:] if line.strip()]
    except OSError:
        return []
