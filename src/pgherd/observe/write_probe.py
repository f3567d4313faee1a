"""Measures a write pause as a client would, by writing.

During a disruptive step, one session per member tries fifty times a second to commit an empty WAL message. The pause is
the time between the last commit on the old primary and the first on the new one. Commits wait for a synchronous
standby, as clients' commits do. Sessions survive a promotion, so there is no need to reconnect.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection

from pgherd.errors import PgherdError
from pgherd.postgres.connection import Address, connect, fetch

EVERY = 0.02
"""Seconds between two writes, and before a member is tried again."""
CONNECT_TIMEOUT = 2
"""Seconds until a member that does not answer is tried again: its pod may be gone."""
SLOW = 0.5
"""Seconds without a commit that count as a pause although no session was lost: a commit waited for its standby."""


class WriteProbe:
    """Measures from creation until :meth:`stop`. ``members`` returns the current addresses."""

    def __init__(self, members: Callable[[], Collection[Address]]) -> None:
        self._members = members
        self._paused = 0.0
        self._wrote_at: float | None = None
        self._lost = False
        self._task = asyncio.create_task(self._follow(), name="write probe")

    def stop(self) -> float | None:
        """Stop and return the seconds without writes, including an ongoing pause. None if no write ever succeeded."""
        self._task.cancel()
        if self._wrote_at is None:
            return None
        return self._paused + (_now() - self._wrote_at if self._lost else 0.0)

    async def _follow(self) -> None:
        """A session with each member; members come and go."""
        sessions: dict[str, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as group:
            while True:
                members = {address.host: address for address in self._members()}
                for host in sessions.keys() - members.keys():
                    sessions.pop(host).cancel()
                for host in members.keys() - sessions.keys():
                    sessions[host] = group.create_task(self._write_to(members[host]))
                await asyncio.sleep(EVERY)

    async def _write_to(self, address: Address) -> None:
        while True:
            led = False
            try:
                async with connect(address, timeout=CONNECT_TIMEOUT) as conn:
                    await conn.execute("SET synchronous_commit = on")
                    while True:
                        [(position,)] = await fetch(
                            conn,
                            "SELECT CASE WHEN NOT pg_is_in_recovery()"
                            " THEN pg_logical_emit_message(true, 'pgherd', '') END",
                        )
                        if position is not None:
                            led = True
                            self._wrote()
                        await asyncio.sleep(EVERY)
            except PgherdError:
                self._lost = self._lost or led
            await asyncio.sleep(EVERY)

    def _wrote(self) -> None:
        now = _now()
        if self._wrote_at is not None and (self._lost or now - self._wrote_at > SLOW):
            self._paused += now - self._wrote_at
        self._wrote_at, self._lost = now, False


def _now() -> float:
    return asyncio.get_running_loop().time()
