"""Runs ``pg_upgrade`` and extracts its error messages."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.replay import NO_WORKERS

# Options for the servers that pg_upgrade starts: no archiving, no subscriptions or jobs, and a readable log.
SETTINGS = {"archive_mode": "off", "logging_collector": "off", "log_destination": "stderr", "ssl": "off", **NO_WORKERS}
OPTIONS = " ".join(f"-c {name}={value}" for name, value in SETTINGS.items())
SHOWN = 20
"""Number of lines quoted from each file that an error refers to."""


def pg_upgrade(
    layout: InstanceLayout, source: str, target: str, *, check: bool = False
) -> subprocess.CompletedProcess[str]:
    """Run ``pg_upgrade --link``. With ``check``, the old server may be running and nothing changes."""
    directory = layout.directory / "work"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700, parents=True)
    # A socket path is limited to 107 bytes.
    with tempfile.TemporaryDirectory(prefix="pgu-") as sockets:
        command = [
            layout.program(target, "pg_upgrade"),
            f"--old-datadir={layout.data}",
            f"--new-datadir={layout.new}",
            f"--old-bindir={layout.bin_dir(source)}",
            f"--new-bindir={layout.bin_dir(target)}",
            f"--username={layout.superuser.name}",
            f"--jobs={os.cpu_count() or 1}",
            f"--socketdir={sockets}",
            f"--old-options={OPTIONS}",
            f"--new-options={OPTIONS}",
            "--link",
            *(["--check"] if check else []),
        ]
        return run(layout, command, directory)


def error_message(done: subprocess.CompletedProcess[str]) -> str:
    """Return the output after the last passed check, with the end of each file that it refers to."""
    lines = [line.strip() for line in f"{done.stdout}\n{done.stderr}".splitlines()]
    passed = [number for number, line in enumerate(lines) if re.search(r"\s{2,}ok$", line)]
    kept: list[str] = []
    for line in lines[passed[-1] + 1 if passed else 0 :]:
        if line.startswith("Failure, exiting"):
            break
        if line:
            kept.append(re.sub(r"\s{2,}", ": ", line))
        if re.fullmatch(r"/\S+\.(txt|log)", line):
            kept += _tail(Path(line))
    return f"pg_upgrade: {' '.join(kept)}"


def _tail(file: Path) -> list[str]:
    try:
        return [line.strip() for line in file.read_text(errors="replace").splitlines()[-SHOWN:] if line.strip()]
    except OSError:
        return []
