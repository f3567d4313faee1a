"""Tells the user why a wait takes long: the operator has not processed the manifest, or the cluster has an error."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress

from pgherd.cli.output import note
from pgherd.client.objects import Object, conditions_of
from pgherd.client.session import Session
from pgherd.client.views.overview import find, unprocessed
from pgherd.errors import PgherdError

PATIENCE = 10.0
"""Seconds for which an obstacle may last without a message. ``observedGeneration`` usually moves within one."""


@asynccontextmanager
async def reporting_delays(session: Session, cluster: str, patience: float = PATIENCE) -> AsyncIterator[None]:
    """While the block waits for the operator, print each obstacle that lasts ``patience`` seconds, once."""
    task = asyncio.create_task(_watch(session, cluster, patience))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait((task,))


async def _watch(session: Session, cluster: str, patience: float) -> None:
    previous: set[str] = set()
    said: set[str] = set()
    while True:
        with suppress(PgherdError):  # the block reports a missing cluster or an unreachable server
            present = set(_obstacles(await find(session, cluster)))
            for sentence in sorted((present & previous) - said):
                note(f"  {sentence}", style="yellow")
                said.add(sentence)
            previous = present
        await asyncio.sleep(patience)


def _obstacles(resource: Object) -> Iterator[str]:
    """Yield what delays the command. Errors count only while the cluster is not ready."""
    if sentence := unprocessed(resource):
        yield f"{sentence}; it is busy or not running. To fix: pgherd doctor"
    conditions = conditions_of(resource)
    if conditions.get("Ready", {}).get("status") != "True":
        for kind, bad in (("Degraded", "True"), ("ConfigurationValid", "False")):
            if conditions.get(kind, {}).get("status") == bad:
                yield str(conditions[kind].get("message") or kind)
