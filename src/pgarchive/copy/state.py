"""The leader's evidence about the copy, in files next to the directory with the copy's variables.

They end with the pod, as its variables do, and a full data volume does not affect them. The supervisor and Patroni
import this module, so it imports little.
"""

from __future__ import annotations

import json
import os
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

VARIABLE = "PGARCHIVE_COPY"
"""Variable of the first archive. It names the directory with the copy's variables."""
USUAL_LAG, LATE = 30, 300
"""Seconds up to which the lag is not reported as a time, and after which it is a warning."""
OVERDUE = 3 * 3600
"""Seconds after which an hourly comparison without progress no longer counts."""
FOLLOWER, HEARTBEAT, COMPARISON = "follower", "heartbeat", "comparison"
NOT_COMPARED = "the stores were not compared recently"
KILLED = "the last comparison of the stores was killed or has crashed; see the leader's log"
_TIME = "%Y-%m-%dT%H:%M:%SZ"


class State:
    """``variables`` is the directory with the copy's variables. No method fails."""

    def __init__(self, variables: Path) -> None:
        self._directory = variables.with_name(f"{variables.name}-state")
        self.leading = self._directory / "leading"
        """Exists since this member has been the one that copies."""
        self.request = self._directory / "comparison-wanted"
        self.namesakes = self._directory / "namesakes"
        """Has the warning about other archives of the cluster's name in the second store."""
        self.inventory = self._directory / "inventory.json"
        """Has the copy's newest chain, as the last complete comparison saw it."""
        self._running = self._directory / "comparing"
        self._until, self._contents = self._directory / "until", self._directory / "findings.json"

    def lead(self) -> None:
        if not self.leading.exists():
            self._write(self.leading, "")

    def resign(self) -> None:
        """Discard all evidence. Another member copies now."""
        if self.leading.exists():
            with suppress(OSError):
                for file in list(self._directory.iterdir()):
                    file.unlink(missing_ok=True)

    def request_comparison(self) -> None:
        self._write(self.request, "")

    def begin_comparison(self) -> None:
        """Report the previous comparison if it has not ended. A killed program cannot do that itself."""
        if self._running.exists():
            self.note_problem(COMPARISON, KILLED)
        self._write(self._running, "")

    def end_comparison(self, problem: str) -> None:
        self.note_problem(COMPARISON, problem)
        with suppress(OSError):
            self._running.unlink()

    def note_until(self, until: float) -> None:
        """Record that the copy has the WAL from before this Unix time."""
        self._write(self._until, str(until))

    @property
    def until(self) -> float | None:
        return float(text) if (text := _read(self._until)) else None

    def note_contents(self, contents: Mapping[str, Any]) -> None:
        """Record what the copy can restore."""
        self._write(self._contents, json.dumps(contents))

    def note_progress(self) -> None:
        with suppress(OSError):
            os.utime(self._contents)

    def note_problem(self, worker: str, problem: str) -> bool:
        """Record why a worker fails, or '' once it works. Return True if that is a change between the two.

        The text of a lasting problem is renewed rarely, because each change is a write to the DCS.
        """
        file, beginning = self._directory / worker, self._directory / f"{worker}-failing"
        had_problem = file.exists()
        if not problem:
            with suppress(OSError):
                beginning.unlink(missing_ok=True)
                file.unlink(missing_ok=True)
        elif _age(file) > LATE:
            self._write(file, problem)
            if not had_problem:
                self._write(beginning, "")
        return had_problem != bool(problem)

    def problem(self, worker: str) -> str:
        return _read(self._directory / worker)

    def report(self) -> dict[str, Any]:
        """Return the facts for the status. It is never empty.

        ``within``, ``behind``
            the seconds that the copy lags at most, or else the time up to which it reaches
        ``late``, ``problem``
            true if the WAL or the comparison is late enough for a warning; the present error
        ``since``, ``gaps``, ``broken``
            what the copy can restore
        """
        if not self.leading.exists():
            return {"leads": False}
        until, facts = self.until, json.loads(_read(self._contents) or "{}")
        lag = time.time() - until if until else _age(self.leading)
        if until and lag < USUAL_LAG:
            facts["within"] = USUAL_LAG
        elif until:
            facts["behind"] = datetime.fromtimestamp(until, UTC).strftime(_TIME)
        is_overdue = min(_age(self._contents), _age(self.leading)) > OVERDUE
        is_failing = LATE < _age(self._directory / f"{COMPARISON}-failing") < float("inf")
        facts["late"] = lag > LATE or is_failing or is_overdue
        problems = [*map(self.problem, (HEARTBEAT, FOLLOWER, COMPARISON)), NOT_COMPARED if is_overdue else ""]
        facts["problem"] = next(filter(None, problems), "")
        return {"leads": True, **{key: value for key, value in facts.items() if value}}

    def _write(self, file: Path, text: str) -> None:
        unfinished = file.with_name(f"{file.name}.{os.getpid()}.{threading.get_ident()}")
        with suppress(OSError):
            self._directory.mkdir(exist_ok=True)
            unfinished.write_text(text)
            unfinished.rename(file)


def request_comparison(first: Mapping[str, str]) -> None:
    """Let the leader compare the stores soon, if this archive has a copy."""
    if first.get(VARIABLE):
        State(Path(first[VARIABLE])).request_comparison()


def _read(file: Path) -> str:
    try:
        return file.read_text()
    except OSError:
        return ""


def _age(file: Path) -> float:
    try:
        return time.time() - file.stat().st_mtime
    except OSError:
        return float("inf")
