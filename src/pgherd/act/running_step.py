"""The step that a pass is running, which another task can watch and give up (:mod:`pgherd.controllers.meanwhile`)."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager

from pgherd.errors import Unreachable
from pgherd.plan.steps import Step


class RunningStep:
    """``step`` is None between two steps. ``given_up`` is the reason why the current step must end, or empty."""

    def __init__(self) -> None:
        self.step: Step | None = None
        self.given_up = ""
        self._task: asyncio.Task[object] | None = None

    @contextmanager
    def of(self, step: Step) -> Iterator[None]:
        """Run the step in the block. Raises Unreachable if it is given up. Any other cancellation propagates."""
        task = asyncio.current_task()
        assert task is not None
        self.step, self._task = step, task
        try:
            yield
        except asyncio.CancelledError:
            if not self.given_up or task.cancelling() > 1:
                raise
            raise Unreachable(f"stopped waiting, because {self.given_up}") from None
        finally:
            if self.given_up:
                task.uncancel()
            self.step, self._task, self.given_up = None, None, ""

    def give_up(self, reason: str) -> None:
        """End the current step's wait. The member continues with what it was asked to do."""
        if self._task is not None and not self.given_up:
            self.given_up = reason
            self._task.cancel()
