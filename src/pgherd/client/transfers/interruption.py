"""Restarts the applications as soon as their Secrets have changed, and measures how long they could not write.

The pause at the servers is only its first part. All times are taken from one clock, that of this process.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from pgherd.client.session import Session
from pgherd.client.transfers import applications
from pgherd.client.transfers.state import State
from pgherd.plan.operations.transfer import has_switched
from pgjobs import Phase
from pgjobs.transfer import Stage

AVAILABLE_WITHIN = 60.0
MOVING = (Phase.SWITCH, Phase.SWITCHED, Phase.DONE)


class Interruption:
    """Follows the applications through one move of the writes.

    ``state`` is from before the writes move. ``secrets`` and ``deployments`` are the applications'.
    """

    def __init__(self, session: Session, state: State, secrets: Sequence[str], deployments: Sequence[str]) -> None:
        self._session = session
        self._secrets = secrets
        self._deployments = deployments
        self._uid = state.operation.metadata.uid if state.operation is not None else ""
        self._was_redirected = state.is_redirected
        self._began: float | None = None
        self._is_moving = state.phase is Phase.SWITCH or state.is_switched != state.is_redirected
        self._is_timed = False
        self._task: asyncio.Task[list[str]] | None = None

    def observe(self, state: State, previous: float) -> None:
        """Take note of a state. ``previous`` is the time of the reading before it."""
        if self._task is not None:
            return
        operation = next(
            (one for one in (state.operation, *state.finished) if one and one.metadata.uid == self._uid), None
        )
        has_moved = operation is not None and has_switched(operation) != self._was_redirected
        stopped_for = state.reported.stopped_for
        if stopped_for is not None and not self._is_timed and state.stage in (Stage.SWITCH, Stage.BACK):
            self._began = previous - stopped_for
            self._is_timed = True
        elif not self._is_moving and (has_moved or state.phase is Phase.SWITCH):
            # Only the worker that moved the writes reports when they stopped. It was after the last other phase.
            self._began = previous
        self._is_moving = self._is_timed or state.phase is Phase.SWITCH or (self._is_moving and state.phase in MOVING)
        if has_moved:
            self._task = asyncio.create_task(self._follow(self._elapsed()))

    async def lines(self) -> list[str]:
        """Wait for the restarts, and return what has happened. Empty if the writes have not moved."""
        return await self._task if self._task is not None else []

    def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def _elapsed(self) -> str:
        seconds = None if self._began is None else asyncio.get_running_loop().time() - self._began
        return "" if seconds is None else f", about {seconds:.1f} s after the writes stopped"

    async def _follow(self, elapsed: str) -> list[str]:
        side = "source" if self._was_redirected else "target"
        lines = [f"Secret {name} leads to the {side}{elapsed}" for name in self._secrets]
        lines += await asyncio.gather(*map(self._restart, self._deployments))
        if self._secrets and not self._deployments:
            lines.append("clients cannot write until they have read the Secret again, so restart them now")
        elif not self._secrets:
            lines.append(f"clients cannot write until they connect to the {side}")
        return lines

    async def _restart(self, name: str) -> str:
        if problem := await applications.restart(self._session, name):
            return problem
        if await applications.is_available(self._session, name, AVAILABLE_WITHIN):
            return f"deployment/{name} restarted and is available{self._elapsed()}"
        fix = f"kubectl -n {self._session.namespace} rollout status deployment/{name}"
        return f"deployment/{name} restarted, but is not available yet{self._elapsed()}. To see it: {fix}"
