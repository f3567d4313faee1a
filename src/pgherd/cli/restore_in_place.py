"""``pgherd restore --in-place``: the cluster itself returns to a moment, and keeps its present data until that is
confirmed."""

from __future__ import annotations

import asyncio
from datetime import UTC

from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.operations import WHO_WAITS, follow
from pgherd.cli.restore import startable
from pgherd.client.operations import requests
from pgherd.client.recovery.expiry import here
from pgherd.client.recovery.newest_wal import restorable_with
from pgherd.client.recovery.restore import require
from pgherd.client.recovery.timestamps import read_time
from pgherd.client.session import Session
from pgherd.client.views.members import look
from pgherd.client.views.overview import find
from pgherd.kube.resources import POSTGRESQLS

STARTS_WITHIN, PAUSE = 60.0, 1.0
"""Seconds in which members start again without the parameters that kept them from it."""


async def turn_back(invocation: Invocation, name: str, at: str, *, yes: bool, dry_run: bool) -> None:
    """Look whether it is possible, say what it means, ask, and follow it.

    Raises PgherdError with what is in the way.
    """
    moment = read_time(at)
    async with invocation.session() as session:
        source = await find(session, name)
        require(moment, await restorable_with(session, name, moment))
        arguments = {"at": moment.astimezone(UTC).isoformat()}
        check = requests.wish(session, name, "Restore", {**arguments, "check": "true"})
        await follow(session, await requests.request(session, name, check))
        _, left_out = await startable(session, source)
        output.note(f"What was written after {here(moment)} will not be in {name}. The primary keeps it beside the new")
        output.note(
            f"data: pgherd restore {name} --back returns to it, --confirm removes it. The replicas copy the primary."
        )
        if dry_run:
            return
        question = f"Turn {session.namespace}/{name} on {session.server} back to {here(moment)}?"
        has_primary = await _has_primary(session, name)
        meanwhile = f"Clients work until the earlier data are ready. {WHO_WAITS}" if has_primary else ""
        confirm(f"{question} {meanwhile}".strip(), yes=yes)
        if left_out:
            patch = {"spec": {"postgresql": {"parameters": dict.fromkeys(left_out)}}}
            await session.kube.patch(POSTGRESQLS.at(session.namespace, name), patch)
            await _wait_for_primary(session, name)
        manifest = requests.wish(session, name, "Restore", arguments)
        await follow(session, await requests.request(session, name, manifest))


async def _wait_for_primary(session: Session, name: str) -> None:
    """Without one the restore begins, too, but a primary that starts meanwhile would end it."""
    output.note("waiting for a member to start without these parameters")
    loop = asyncio.get_running_loop()
    deadline = loop.time() + STARTS_WITHIN
    while loop.time() < deadline:
        if await _has_primary(session, name):
            return
        await asyncio.sleep(PAUSE)


async def _has_primary(session: Session, name: str) -> bool:
    leader = (await look(session, name)).leader
    return leader is not None and leader.healthy
