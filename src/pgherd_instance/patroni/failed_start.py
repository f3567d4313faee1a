"""A member whose PostgreSQL does not start reports the reason: in its tag ``start_failed``, and as the last message of
its container.

Patroni only reports ``start failed`` or ends with a traceback. The tag reaches the operator as the others do, with the
member's entry in Patroni's store. A failed bootstrap ends the container, so Kubernetes reports the reason
(:mod:`pgherd_instance.main.termination_log`).

PostgreSQL's standard error passes through a pipe until its logging collector runs, and a thread copies it to the
container's log. Without a collector the whole log would pass through it, and a Patroni that stands still would stop the
database; then there is no pipe.
"""

from __future__ import annotations

import functools
import re
import sys
import threading
from collections import deque
from collections.abc import Mapping
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.ha import Ha
from patroni.postgresql import Postgresql, postmaster
from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.main import termination_log
from pgherd_instance.patroni.startup_time import start_postmaster

TAG = "start_failed"
KEPT_LINES = 200
DOWN = (PostgresqlState.START_FAILED, PostgresqlState.CRASHED, PostgresqlState.STOPPED)
_COLLECTOR = re.compile(r"(?m)^\s*logging_collector\s*=?\s*'?(\w+)")


class LastStart:
    """What PostgreSQL wrote since it was started last."""

    def __init__(self) -> None:
        self._lines: deque[str] = deque(maxlen=KEPT_LINES)
        self._reader: threading.Thread | None = None
        self._folder = Path()
        self._sizes: Mapping[Path, int] = {}

    def begin(self, folder: Path) -> None:
        """``folder``: where PostgreSQL's log files are."""
        self._lines = deque(maxlen=KEPT_LINES)
        self._folder, self._sizes = folder, termination_log.sizes(folder)

    def listen(self, pipe: Connection) -> None:
        """Copy what comes, until PostgreSQL and its logging collector have ended."""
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
        """Why it failed; empty if that was not written anywhere."""
        if self._reader is not None:
            self._reader.join(timeout=0.5)
        return termination_log.of_files(self._folder, self._sizes) or termination_log.of_lines(tuple(self._lines))


def install() -> None:
    """Before Patroni starts."""
    last = LastStart()
    launch, start = postmaster.PostmasterProcess.start, Postgresql.start
    tags, cancel = Ha.get_effective_tags, Ha.cancel_initialization

    def start_heard(self: Any, *arguments: Any, **options: Any) -> Any:
        parameters = self.config.get("parameters") or {}
        last.begin(Path(self.data_dir, str(parameters.get("log_directory") or "log")))
        started = start(self, *arguments, **options)
        if started:
            termination_log.leave("")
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
            termination_log.leave(f"PostgreSQL does not start: {reason}")
        return {**tags(self), **({TAG: reason} if reason else {})}

    def give_up(self: Any) -> None:
        if reason := last.reason():
            termination_log.leave(f"PostgreSQL does not start: {reason}")
        cancel(self)

    postmaster.PostmasterProcess.start = staticmethod(launch_heard)
    Postgresql.start = start_heard
    Ha.get_effective_tags, Ha.cancel_initialization = with_reason, give_up


def has_collector(configuration: Path, data: Path) -> bool:
    """Whether PostgreSQL surely writes its log to files. ``ALTER SYSTEM`` goes before Patroni's own file."""
    try:
        overriding = data / "postgresql.auto.conf"
        if overriding.exists() and _COLLECTOR.search(overriding.read_text("utf-8", "replace")):
            return False
        values = _COLLECTOR.findall(configuration.read_text("utf-8", "replace"))
    except OSError:
        return False
    return bool(values) and values[-1].lower() in ("on", "true", "yes", "1")
