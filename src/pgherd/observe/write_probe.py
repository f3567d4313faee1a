"""Measures a write pause as a client would, by writing.

During a disruptive step, one session per member tries fifty times a second to commit an empty WAL message. The pause is
the time between the last commit on the old primary and the first on the new one. Commits wait for a synchronous
standby, as clients' commits do. Sessions survive a promotion, so there is no need to reconnect. If the old primary
takes no commit, the pause counts from the start of the probe.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection
from contextlib import suppress

from pgherd.errors import PgherdError
from pgherd.postgres.connection import Address, connect, fetch

EVERY = 0.02
"""Seconds between two writes."""
PRECISION, LONGEST_RETRY = 0.04, 0.25
"""A member is tried again after this share of the time since its last session, and at most these seconds. Each attempt
costs the operator and a starting server some milliseconds."""
CONNECT_TIMEOUT = 2
"""Seconds until a member that does not answer is tried again: its pod may be gone."""
START_WITHIN = 2
"""Seconds from the start of the probe for which a step waits for the first write."""
SLOW = 0.5
"""Seconds without a commit that count as a pause although no session was lost: a commit waited for its standby."""


class WriteProbe:
    """Measures from creation until :meth:`stop`. ``members`` returns the current addresses."""

    def __init__(self, members: Callable[[], Collection[Address]]) -> None:
        self._members = members
        self._paused = 0.0
        self._began = _now()
        self._since = self._began
        """The time of the last commit, or of the start."""
        self._has_written = self._lost = False
        self._tried: dict[str, asyncio.Event] = defaultdict(asyncio.Event)
        self._task = asyncio.create_task(self._follow(), name="write probe")

    async def tried(self, host: str) -> None:
        """Wait until the first write to a member has succeeded or failed, at most until ``START_WITHIN``."""
        with suppress(TimeoutError):
            async with asyncio.timeout_at(self._began + START_WITHIN):
                await self._tried[host].wait()

    def stop(self) -> float | None:
        """Stop and return the seconds without writes, including an ongoing pause. None if no write ever succeeded."""
        self._task.cancel()
        return self._paused + self._pause_until(_now()) if self._has_written else None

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
        answered = _now()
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
                        self._tried[address.host].set()
                        answered = _now()
                        await asyncio.sleep(EVERY)
            except PgherdError:
                self._lost = self._lost or led
                self._tried[address.host].set()
            await asyncio.sleep(min(LONGEST_RETRY, max(EVERY, PRECISION * (_now() - answered))))

    def _wrote(self) -> None:
        now = _now()
        self._paused += self._pause_until(now)
        self._since, self._has_written, self._lost = now, True, False

    def _pause_until(self, now: float) -> float:
        return now - self._since if self._lost or now - self._since > SLOW else 0.0


def _now() -> float:
    return asyncio.get_running_loop().time()
