"""Tells the user when the operator has not processed the latest change of a manifest."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from pgherd.cli.output import note
from pgherd.client.session import Session
from pgherd.client.views.overview import find, unprocessed
from pgherd.errors import PgherdError

PATIENCE = 10.0
"""Seconds for which ``observedGeneration`` may stand still without a message. Usually it moves within one."""


@asynccontextmanager
async def reporting_delays(session: Session, cluster: str, patience: float = PATIENCE) -> AsyncIterator[None]:
    """While the block waits for the operator, print one line for each generation that stays unprocessed."""
    task = asyncio.create_task(_watch(session, cluster, patience))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait((task,))


async def _watch(session: Session, cluster: str, patience: float) -> None:
    previous = said = ""
    while True:
        with suppress(PgherdError):  # the block reports a missing cluster or an unreachable server
            sentence = unprocessed(await find(session, cluster))
            if sentence and sentence == previous and sentence != said:
                note(f"  {sentence}; it is busy or not running. To fix: pgherd doctor", style="yellow")
                said = sentence
            previous = sentence
        await asyncio.sleep(patience)
