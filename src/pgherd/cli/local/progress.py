"""Progress display: bars and spinners on a terminal, plain lines elsewhere."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from rich.progress import BarColumn, Progress, SpinnerColumn, TaskID, TextColumn, TimeElapsedColumn

from pgherd.cli.output import errors, note


@dataclass
class ProgressStep:
    """A running step. :meth:`tell` updates its status."""

    title: str
    bar: Progress | None = None
    task: TaskID | None = None
    last: str = ""

    def tell(self, text: str, fraction: float | None = None) -> None:
        """Show a status. ``fraction`` is between 0 and 1, or None if unknown."""
        if self.bar is not None and self.task is not None:
            total = None if fraction is None else 1.0
            self.bar.update(self.task, description=f"{self.title}: {text}", completed=fraction or 0.0, total=total)
        elif text != self.last:
            note(f"  {self.title}: {text}")
        self.last = text


@dataclass
class Steps:
    """A sequence of steps. ``times`` maps each title to its duration in seconds."""

    times: dict[str, float] = field(default_factory=dict)

    @contextmanager
    def step(self, title: str, *, measured: bool = False) -> Iterator[ProgressStep]:
        """Run a step and mark it as done unless it raises. A ``measured`` step gets a progress bar."""
        begun = time.monotonic()
        if errors().is_terminal:
            bars = [BarColumn(30)] if measured else []
            with Progress(
                SpinnerColumn(),
                TextColumn("{task.description}"),
                *bars,
                TimeElapsedColumn(),
                console=errors(),
                transient=True,
            ) as bar:
                step = ProgressStep(title, bar, bar.add_task(title, total=None))
                yield step
        else:
            step = ProgressStep(title)
            yield step
        self.times[title] = time.monotonic() - begun
        detail = f": {step.last}" if step.last else ""
        note(f"✓ {title}{detail} ({self.times[title]:.1f} s)")
