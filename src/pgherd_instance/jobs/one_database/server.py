"""The server of a dump or a load, and its programs."""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

import psycopg

from pgarchive.system.progress import readable
from pgherd_instance.jobs.migration import login
from pgherd_instance.postgres import sessions
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.protocol import CHUNK

SPARE_SHARE, SPARE_BYTES = 0.1, 2 << 30
"""A load leaves the smaller of these free on each volume."""


class ProgramError(InstanceError):
    """A program has failed. The message is its own."""


@dataclass(frozen=True)
class Server:
    """``superuser`` are libpq keywords. ``scratch`` is a folder on the data volume."""

    superuser: Mapping[str, str] = field(repr=False)
    programs: Path
    data: Path
    scratch: Path

    @contextlib.contextmanager
    def session(self, database: str, name: str) -> Iterator[login.Connection]:
        """Connect as the superuser. Raises InstanceError, also for the errors of statements in the block."""
        try:
            with login.connect(self.superuser, name) as first:
                existing = sorted(set(sessions.databases(first)) - {"template1"})
            if database not in existing:
                fix = f"choose one of {', '.join(existing)}, or add it to spec.databases"
                raise InstanceError(f"the database {database} does not exist. To fix: {fix}")
            with login.connect(self.superuser, name, dbname=database) as session:
                session.execute("SET synchronous_commit = local; SET session_replication_role = replica")
                yield session
        except psycopg.Error as error:
            raise InstanceError(sessions.message(error)) from None

    def newest(self, program: str) -> Path:
        """Return the program of the newest installed version, which reads the most formats."""
        return max(self.programs.parents[1].glob(f"[0-9][0-9]/bin/{program}"), default=self.programs / program)

    def require_space(self) -> None:
        """Raise InstanceError before a full volume stops the server."""
        for folder, content in ((self.data, "data"), (self.data / "pg_wal", "WAL")):
            usage = shutil.disk_usage(folder)
            if usage.free < min(usage.total * SPARE_SHARE, SPARE_BYTES):
                problem = f"the volume with the {content} has only {readable(usage.free)} free"
                raise InstanceError(f"{problem}. To fix: raise its size in the manifest")


def output(command: Sequence[str | Path], content: Iterable[bytes] = (), password: str = "") -> Iterator[bytes]:
    """Yield what the program prints for this input. Raises the errors of ``content``, or else ProgramError."""
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    variables |= {"LC_ALL": "C", "PGPASSWORD": password}
    failures: list[Exception] = []
    with tempfile.TemporaryFile() as errors:
        program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, env=variables)
        assert program.stdout is not None
        with contextlib.suppress(OSError):  # a larger pipe only saves context switches
            fcntl.fcntl(program.stdout, fcntl.F_SETPIPE_SZ, 1 << 20)
        feeding = threading.Thread(target=_feed, args=(program.stdin, iter(content), failures), daemon=True)
        feeding.start()
        try:
            while piece := program.stdout.read(CHUNK):
                yield piece
            if not program.wait():
                feeding.join()
        finally:
            program.kill()
            program.wait()
            program.stdout.close()
        if failures:
            raise failures[0]
        if program.returncode:
            errors.seek(0)
            message = " ".join(errors.read().decode(errors="replace").split())[-600:]
            raise ProgramError(message or f"{Path(command[0]).name} exited with status {program.returncode}")


def _feed(stdin: IO[bytes], content: Iterator[bytes], failures: list[Exception]) -> None:
    """Read the content to its end even if the program needs less, because a checksum may follow."""
    try:
        for piece in content:
            with contextlib.suppress(BrokenPipeError):
                stdin.write(piece)
    except Exception as error:
        failures.append(error)
    with contextlib.suppress(BrokenPipeError):
        stdin.close()
