"""Reports why PostgreSQL does not start, in the tag ``start_failed`` and in the container's termination message.

Patroni itself only reports ``start failed`` or exits with a traceback. The operator reads the tag from the member's DCS
entry. A failed bootstrap stops the container, so Kubernetes reports that reason
(:mod:`pgherd_instance.system.termination_log`). If ``initdb`` fails, the reason is its error with its options.

Until the logging collector runs, PostgreSQL's standard error goes through a pipe, which a thread copies to the
container's log. Without a collector there is no pipe: it would carry the whole log, and a hung Patroni would block the
database.
"""

from __future__ import annotations

import re
import sys
import tempfile
import threading
import time
from collections import deque
from collections.abc import Mapping, Sequence
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.patroni.startup_time import LAUNCH
from pgherd_instance.system import termination_log
from pgherd_instance.system.patching import Original, wrap

TAG = "start_failed"
KEPT_LINES = 200
DOWN = (PostgresqlState.START_FAILED, PostgresqlState.CRASHED, PostgresqlState.STOPPED)
FAILS_WITHIN = 15.0
"""Seconds for which a repeated start keeps the tag. Otherwise it would come and go with each attempt."""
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
        self._earlier, self._began = "", 0.0

    def begin(self, directory: Path, *, has_failed: bool = False) -> None:
        """Begin a new start, given the directory of PostgreSQL's log files, and whether the last one has failed."""
        self._earlier, self._began = self.reason() if has_failed else "", time.monotonic()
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

    def earlier_reason(self) -> str:
        """Return why the previous start failed, while this one may still fail in the same way."""
        return self._earlier if time.monotonic() < self._began + FAILS_WITHIN else ""

    def reason(self) -> str:
        """Return why the start failed, or '' if no reason was logged."""
        if self._reader is not None:
            self._reader.join(timeout=0.5)
        return termination_log.of_files(self._directory, self._sizes) or termination_log.of_lines(tuple(self._lines))


_LAST = LastStart()


def install() -> None:
    wrap("patroni.postgresql.Postgresql.start", _begin_start)


def _begin_start(start: Original, server: Any, *arguments: Any, **options: Any) -> Any:
    parameters = server.config.get("parameters") or {}
    has_failed = server.state == PostgresqlState.START_FAILED
    _LAST.begin(Path(server.data_dir, str(parameters.get("log_directory") or "log")), has_failed=has_failed)
    started = start(server, *arguments, **options)
    if started:
        termination_log.write("")
    return started


def read_errors(launch: Original, command: str, data: str, configuration: str, *rest: Any) -> Any:
    if not has_collector(Path(configuration), Path(data)):
        return launch(command, data, configuration, *rest)
    reader, writer = Pipe(duplex=False)
    LAUNCH.keywords["complaints"] = writer
    try:
        return launch(command, data, configuration, *rest)
    finally:
        LAUNCH.keywords.clear()
        writer.close()
        _LAST.listen(reader)


def tags(ha: Any) -> dict[str, str]:
    if ha.state_handler.state == PostgresqlState.STARTING:
        return {TAG: _LAST.earlier_reason()}
    return {TAG: _report_reason()} if ha.state_handler.state in DOWN else {}


def report_bootstrap(cancel: Original, ha: Any) -> None:
    _report_reason()
    cancel(ha)


def _report_reason() -> str:
    if reason := _LAST.reason():
        termination_log.write(f"PostgreSQL does not start: {reason}")
    return reason


def report_initdb(initdb: Original, server: Any, *options: str, **others: Any) -> bool:
    with tempfile.TemporaryFile() as errors:
        done = bool(initdb(server, *options, **{"stderr": errors, **others}))
        errors.seek(0)
        output = errors.read()
    sys.stderr.buffer.write(output)
    sys.stderr.buffer.flush()
    if not done:
        termination_log.write(initdb_failure(output.decode("utf-8", "replace"), options))
    return done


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
