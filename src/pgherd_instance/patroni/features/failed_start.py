"""Reports why PostgreSQL does not start, in the tag ``start_failed`` and in the container's termination message.

Patroni itself only reports ``start failed`` or exits with a traceback. The operator reads the tag from the member's DCS
entry. A failed bootstrap stops the container, so Kubernetes reports that reason
(:mod:`pgherd_instance.system.termination_log`). If ``initdb`` fails, the reason is its error with its options.

Until the logging collector runs, PostgreSQL's standard error goes through a pipe, which a thread copies to the
container's log. Without a collector there is no pipe: it would carry the whole log, and a hung Patroni would block the
database.
"""

from __future__ import annotations

import functools
import re
import sys
import tempfile
import threading
from collections import deque
from collections.abc import Mapping, Sequence
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.ha import Ha
from patroni.postgresql import Postgresql, postmaster
from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.patroni.startup_time import start_postmaster
from pgherd_instance.system import termination_log

TAG = "start_failed"
KEPT_LINES = 200
DOWN = (PostgresqlState.START_FAILED, PostgresqlState.CRASHED, PostgresqlState.STOPPED)
LONGEST_ERROR = 300
"""Leaves room for the options in a termination message."""
_PREFIX = re.compile(r"^(\S*initdb: (error: )?|\d{4}-\d\d-\d\d .*?(?=[A-Z]{3,}:  ))")
_NOISE = re.compile(r"initdb: (removing|warning|hint: (Try|You can))|^Try |^child process")
"""Lines of ``initdb`` that explain nothing. Times and paths are removed too, so that each attempt reads the same."""
_COLLECTOR = re.compile(r"(?m)^\s*logging_collector\s*=?\s*'?(\w+)")


class LastStart:
    """PostgreSQL's output since its last start."""

    def __init__(self) -> None:
        self._lines: deque[str] = deque(maxlen=KEPT_LINES)
        self._reader: threading.Thread | None = None
        self._directory = Path()
        self._sizes: Mapping[Path, int] = {}

    def begin(self, directory: Path) -> None:
        """Begin a new start, given the directory of PostgreSQL's log files."""
        self._lines = deque(maxlen=KEPT_LINES)
        self._directory, self._sizes = directory, termination_log.sizes(directory)

    def listen(self, pipe: Connection) -> None:
        """Copy the pipe's output until PostgreSQL and its logging collector have exited."""
        self._reader = threading.Thread(target=self._copy, args=(pipe, self._lines), name="stderr", daemon=True)
        self._reader.start()

    def _copy(self, pipe: Connection, lines: deque[str]) -> None:
        with open(pipe.fileno(), "rb", closefd=False) as stream:
            for line in stream:
                sys.stderr.buffer.write(line)
                sys.stderr.buffer.flush()
                lines.append(line.decode("utf-8", "replace"))
        pipe.close()

    def reason(self) -> str:
        """Return why the start failed, or '' if no reason was logged."""
        if self._reader is not None:
            self._reader.join(timeout=0.5)
        return termination_log.of_files(self._directory, self._sizes) or termination_log.of_lines(tuple(self._lines))


def install() -> None:
    """Patch Patroni before it starts."""
    last = LastStart()
    launch, start = postmaster.PostmasterProcess.start, Postgresql.start
    tags, cancel = Ha.get_effective_tags, Ha.cancel_initialization

    def start_heard(self: Any, *arguments: Any, **options: Any) -> Any:
        parameters = self.config.get("parameters") or {}
        last.begin(Path(self.data_dir, str(parameters.get("log_directory") or "log")))
        started = start(self, *arguments, **options)
        if started:
            termination_log.write("")
        return started

    def launch_heard(command: str, data: str, configuration: str, options: list[str]) -> Any:
        if not has_collector(Path(configuration), Path(data)):
            return launch(command, data, configuration, options)
        reader, writer = Pipe(duplex=False)
        postmaster.pg_ctl_start = functools.partial(start_postmaster, complaints=writer)
        try:
            return launch(command, data, configuration, options)
        finally:
            postmaster.pg_ctl_start = start_postmaster
            writer.close()
            last.listen(reader)

    def with_reason(self: Any) -> dict[str, Any]:
        reason = last.reason() if self.state_handler.state in DOWN else ""
        if reason:
            termination_log.write(f"PostgreSQL does not start: {reason}")
        return {**tags(self), **({TAG: reason} if reason else {})}

    def give_up(self: Any) -> None:
        if reason := last.reason():
            termination_log.write(f"PostgreSQL does not start: {reason}")
        cancel(self)

    postmaster.PostmasterProcess.start = staticmethod(launch_heard)
    Postgresql.start = start_heard
    Ha.get_effective_tags, Ha.cancel_initialization = with_reason, give_up
    _report_initdb()


def _report_initdb() -> None:
    initdb = Postgresql.initdb

    def initdb_heard(self: Any, *options: str, **others: Any) -> bool:
        with tempfile.TemporaryFile() as errors:
            done = bool(initdb(self, *options, **{"stderr": errors, **others}))
            errors.seek(0)
            output = errors.read()
        sys.stderr.buffer.write(output)
        sys.stderr.buffer.flush()
        if not done:
            termination_log.write(initdb_failure(output.decode("utf-8", "replace"), options))
        return done

    Postgresql.initdb = initdb_heard


def initdb_failure(output: str, options: Sequence[str]) -> str:
    """Describe a failed ``initdb``. The options follow its error, because some errors omit the rejected value."""
    lines = [_PREFIX.sub("", line) for line in output.splitlines() if not _NOISE.search(line)]
    error = termination_log.one_line(lines)[:LONGEST_ERROR] or "see the pod's log"
    chosen = [option for option in options if not option.startswith(("--pwfile", "--username"))]
    return termination_log.one_line([f"initdb failed: {error}", f"options: {' '.join(chosen)}" if chosen else ""])


def has_collector(configuration: Path, data: Path) -> bool:
    """Return True if the logging collector is certainly on. ``ALTER SYSTEM`` could override Patroni's setting."""
    try:
        overriding = data / "postgresql.auto.conf"
        if overriding.exists() and _COLLECTOR.search(overriding.read_text("utf-8", "replace")):
            return False
        values = _COLLECTOR.findall(configuration.read_text("utf-8", "replace"))
    except OSError:
        return False
    return bool(values) and values[-1].lower() in ("on", "true", "yes", "1")
