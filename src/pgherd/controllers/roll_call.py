"""Asks each member once a minute whether it is alive, and starts a pass for the cluster of a silent one.

Members publish all other news themselves, but a hung one publishes nothing. A pass for each cluster costs too much.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from dataclasses import dataclass, field

from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.patroni.client import PORT

PERIOD, TURNS = 60.0, 20
"""Seconds between two questions to a member, and the number of groups into which they are divided."""
TIMEOUT = 2.0
_REQUEST = b"HEAD /health HTTP/1.0\r\n\r\n"


@dataclass(frozen=True)
class RollCall:
    """``addresses`` holds each cluster's members."""

    addresses: dict[Key, tuple[str, ...]] = field(default_factory=dict)
    port: int = PORT

    def follow(self, observed: Observed) -> None:
        """Record the members that have answered. Passes already poll the others."""
        self.addresses[observed.key] = tuple(one.address for one in observed.instances if one.status is not None)

    def evict(self, key: Key) -> None:
        self.addresses.pop(key, None)

    async def run(self, on_silence: Callable[[Key], None], period: float = PERIOD) -> None:
        """Work until cancelled."""
        for turn in itertools.cycle(range(TURNS)):
            async with asyncio.TaskGroup() as group:
                for key in self.addresses:
                    if hash(key) % TURNS == turn:
                        group.create_task(self._ask(key, on_silence))
                await asyncio.sleep(period / TURNS)

    async def _ask(self, key: Key, on_silence: Callable[[Key], None]) -> None:
        for address in self.addresses.get(key, ()):
            if not await self._is_alive(address):
                on_silence(key)
                return

    async def _is_alive(self, address: str) -> bool:
        """True if Patroni can query its server. Only the status line is needed, and an HTTP client costs more."""
        try:
            async with asyncio.timeout(TIMEOUT):
                reader, writer = await asyncio.open_connection(address, self.port)
                try:
                    writer.write(_REQUEST)
                    answer = await reader.read(4096)
                finally:
                    writer.close()
        except OSError:
            return False
        return answer.split()[1:2] == [b"200"]
