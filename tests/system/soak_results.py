"""Seeds and results of the soak programs. They are kept in ``build/soak``, so a run changes no tracked file."""

from __future__ import annotations

import itertools
import json
import secrets
import subprocess
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

ROOT = Path(__file__).parents[2]
KEPT = ROOT / "build/soak"
"""The results, and the logs of failures."""
UNCOMMITTED = "uncommitted"


@dataclass(frozen=True)
class Run:
    """The result of one seed. ``kind`` names its line in the totals. A measurement that it does not take is None."""

    kind: str
    seed: int
    steps: int
    acknowledged: int
    failure: str
    lost: int | None = None
    longest_gap: float | None = None
    recovery: float | None = None
    interruptions: int = 0
    """The number of faults that have met a running operation."""


def new_seeds() -> Iterator[int]:
    """Yield consecutive seeds from a random start, so that programs and machines need no shared counter."""
    return itertools.count(secrets.randbelow(10**9))


def source_tree() -> str:
    """Return Git's ID of ``src``. It stays the same while only tests and docs change."""
    git = partial(subprocess.check_output, cwd=ROOT, text=True)
    is_changed = git(["git", "status", "--porcelain", "src"])
    return UNCOMMITTED if is_changed else git(["git", "rev-parse", "HEAD:src"])[:8]


@dataclass(frozen=True)
class Results:
    """The runs on one state of the sources, one JSON object per line. Several programs may add to the file at once."""

    path: Path

    @classmethod
    def of_current_sources(cls) -> Results:
        return cls(KEPT / f"results-{source_tree()}.jsonl")

    def add(self, run: Run) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        with self.path.open("ab", buffering=0) as file:
            file.write(f"{json.dumps(asdict(run))}\n".encode())

    def totals(self) -> str:
        """Return one line for each kind of run."""
        lines = self.path.read_text().splitlines() if self.path.exists() else []
        runs = [Run(**json.loads(line)) for line in lines]
        kinds = sorted({run.kind for run in runs})
        return "\n".join(f"{kind}: {_total([run for run in runs if run.kind == kind])}" for kind in kinds)


def _total(runs: list[Run]) -> str:
    parts = [
        f"{len(runs)} seeds",
        f"{sum(run.steps for run in runs)} steps",
        f"{sum(run.acknowledged for run in runs)} acknowledged",
    ]
    if interruptions := sum(run.interruptions for run in runs):
        parts.append(f"{interruptions} interrupted operations")
    if measured := [run for run in runs if run.lost is not None]:
        parts += [
            f"{sum(run.lost for run in measured)} lost",
            f"longest gap {max(run.longest_gap for run in measured):.0f} s",
            f"longest recovery {max(run.recovery for run in measured):.0f} s",
        ]
    failed = " ".join(str(run.seed) for run in runs if run.failure)
    return ", ".join([*parts, f"failed seeds: {failed or 'none'}"])
