"""The leader's evidence about the copy, in files next to the directory with the copy's variables.

They end with the pod, as its variables do, and a full data volume does not affect them. The supervisor and Patroni
import this module, so it imports little.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

from pgarchive.system.durability import write_whole
from pgjobs.values import format_time

VARIABLE = "PGARCHIVE_COPY"
"""Variable of the first archive. It names the directory with the copy's variables."""
USUAL_LAG, LATE = 30, 300
"""Seconds up to which the lag is not reported as a time, and after which it is a warning."""
OVERDUE = 3 * 3600
"""Seconds after which an hourly comparison without progress no longer counts."""
FOLLOWER, HEARTBEAT, COMPARISON = "follower", "heartbeat", "comparison"
NOT_COMPARED = "the stores were not compared recently"
KILLED = "the last comparison of the stores was killed or has crashed; see the leader's log"


class Reach(NamedTuple):
    """The copy has the WAL from before the Unix time ``until``. Without tails, it has only the complete files."""

    until: float
    has_tails: bool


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
        self._running, self._compared = self._directory / "comparing", self._directory / "compared"
        self._gap = self._directory / "gap"
        """Has the reach from before the follower skipped WAL, until a later comparison is complete."""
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
        self._write(self._compared, "")

    @property
    def compared_at(self) -> float:
        """The Unix time at which the last comparison began, or 0."""
        return _modified(self._compared)

    def end_comparison(self, problem: str) -> None:
        self.note_problem(COMPARISON, problem)
        with suppress(OSError):
            self._running.unlink()
            if not problem and _modified(self._gap) <= self.compared_at:
                self._gap.unlink()

    def note_until(self, until: float, *, has_tails: bool = True) -> None:
        """Record the :class:`Reach` of the follower's uploads."""
        self._write(self._until, json.dumps([until, has_tails]))

    def note_gap(self) -> None:
        """Record that later uploads may not continue the copy's WAL, and request a comparison."""
        self._write(self._gap, _read(self._gap if self._gap.exists() else self._until))
        self.request_comparison()

    @property
    def reach(self) -> Reach | None:
        """A gap does not count before the first backup is copied, which can take hours."""
        ends_at_gap = self._gap.exists() and "since" in self._facts()
        return Reach(*json.loads(text)) if (text := _read(self._gap if ends_at_gap else self._until)) else None

    @property
    def until(self) -> float | None:
        return reach.until if (reach := self.reach) else None

    def _facts(self) -> dict[str, Any]:
        return dict(json.loads(_read(self._contents) or "{}"))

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
        ``files``
            in their place: true if the copy gets no tails, and keeps up with the complete files
        ``late``, ``problem``
            true if the WAL or the comparison is late enough for a warning; the present error
        ``since``, ``gaps``, ``broken``
            what the copy can restore
        """
        if not self.leading.exists():
            return {"leads": False}
        reach, facts = self.reach, self._facts()
        lag = time.time() - reach.until if reach else _age(self.leading)
        if reach and not reach.has_tails:
            facts["files"] = lag <= LATE
        elif reach and lag < USUAL_LAG:
            facts["within"] = USUAL_LAG
        elif reach:
            facts["behind"] = format_time(datetime.fromtimestamp(reach.until, UTC))
        is_overdue = min(_age(self._contents), _age(self.leading)) > OVERDUE
        is_failing = LATE < _age(self._directory / f"{COMPARISON}-failing") < float("inf")
        facts["late"] = lag > LATE or is_failing or is_overdue
        problems = [*map(self.problem, (HEARTBEAT, FOLLOWER, COMPARISON)), NOT_COMPARED if is_overdue else ""]
        facts["problem"] = next(filter(None, problems), "")
        return {"leads": True, **{key: value for key, value in facts.items() if value}}

    def _write(self, file: Path, text: str) -> None:
        with suppress(OSError):
            self._directory.mkdir(exist_ok=True)
            write_whole(file, text)


def request_comparison(first: Mapping[str, str]) -> None:
    """Let the leader compare the stores soon, if this archive has a copy."""
    if first.get(VARIABLE):
        State(Path(first[VARIABLE])).request_comparison()


def _read(file: Path) -> str:
    try:
        return file.read_text()
    except OSError:
        return ""


def _modified(file: Path) -> float:
    try:
        return file.stat().st_mtime
    except OSError:
        return 0


def _age(file: Path) -> float:
    return time.time() - modified if (modified := _modified(file)) else float("inf")
