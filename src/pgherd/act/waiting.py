"""The short waits within a step, while the poolers hold the clients or are about to."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Sequence

from pgherd.errors import PatroniError, Unreachable
from pgherd.facts.members import MemberStatus
from pgherd.patroni.client import Members

STOPS_WITHIN = 10.0
"""Seconds for which a step without a pooler waits for the server to stop, so that the next pass does not repeat it."""
ANSWERS_WITHIN = 2.0
EVERY = 0.1
POSTGRESQL_PORT = 5432

Question = Callable[[], Awaitable[bool]]


async def becomes_true(seconds: float, question: Question) -> bool:
    """Repeat the question until its answer is True. Return False if the time runs out."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while True:
                if await question():
                    return True
                await asyncio.sleep(EVERY)
    return False


async def note_server(patroni: Members, address: str) -> Question:
    """Return a question whose answer is True once the member's present server has stopped."""
    noted = await _status(patroni, address)

    async def has_stopped() -> bool:
        now = await _status(patroni, address)
        if now is None:
            return await _port_is_closed(address)
        return noted is not None and bool(noted.started_at) and now.started_at not in ("", noted.started_at)

    return has_stopped


async def wait_for_promotion(patroni: Members, address: str, member: str) -> None:
    """Return when the member is the primary. The caller limits the time."""
    while True:
        await asyncio.sleep(EVERY)
        status = await _status(patroni, address) if address else None
        if status is not None and (status.name, status.role) == (member, "primary"):
            return


async def wait_for_stop(address: str) -> None:
    """Return when the member's PostgreSQL no longer listens. A quick restart can be missed. The caller limits the time.

    Only a port that was open counts, because a firewall may refuse the operator's connections to a running server.
    """
    was_open = False
    while True:
        is_closed = await _port_is_closed(address)
        if is_closed and was_open:
            return
        was_open = was_open or not is_closed
        await asyncio.sleep(EVERY)


async def other_data_has_stopped(patroni: Members, addresses: Sequence[str], identifier: str) -> bool:
    """True if the first member has stopped, or if any member leads with this system identifier."""
    if not addresses:
        return True
    statuses = await asyncio.gather(*(_status(patroni, address) for address in addresses))
    leaders = (one for one in statuses if one is not None and one.role in ("primary", "standby_leader"))
    if any(leader.system_identifier == identifier for leader in leaders):
        return True
    return statuses[0] is None and await _port_is_closed(addresses[0])


async def _status(patroni: Members, address: str) -> MemberStatus | None:
    try:
        return await patroni.at(address, timeout=ANSWERS_WITHIN).status()
    except (PatroniError, Unreachable):
        return None


async def _port_is_closed(address: str) -> bool:
    """Patroni stops answering before it stops the server. A server that is slow, or refuses a login, still runs."""
    try:
        async with asyncio.timeout(ANSWERS_WITHIN):
            _, connection = await asyncio.open_connection(address, POSTGRESQL_PORT)
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    connection.close()
    return False
