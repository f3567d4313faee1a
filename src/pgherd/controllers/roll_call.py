"""Asks each member once a minute whether it is alive, and starts a pass for the cluster of a silent one.

Members publish all other news themselves, but a hung one publishes nothing. A pass for each cluster costs too much.
Pooler pods publish nothing at all, so they are asked whether they reach the primary.
"""

from __future__ import annotations

import asyncio
import itertools
import re
from collections.abc import Callable
from dataclasses import dataclass, field

from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.poolers import UNREACHABLE, Gate
from pgherd.patroni.client import PORT

PERIOD, TURNS = 60.0, 20
"""Seconds between two questions to a member, and the number of groups into which they are divided."""
TIMEOUT = 2.0
_MEMBER_REQUEST = b"HEAD /health HTTP/1.0\r\n\r\n"
_GATE_REQUEST = b"GET /settings HTTP/1.0\r\n\r\n"
_CUT_OFF = re.compile(f"{UNREACHABLE}: [1-9]".encode())


@dataclass(frozen=True)
class RollCall:
    """``addresses`` holds each cluster's members, and ``gates`` the pods of its primary's pooler."""

    addresses: dict[Key, tuple[str, ...]] = field(default_factory=dict)
    port: int = PORT
    gates: dict[Key, tuple[Gate, ...]] = field(default_factory=dict)

    def follow(self, observed: Observed) -> None:
        """Record the members that have answered. Passes already poll the others."""
        self.addresses[observed.key] = tuple(one.address for one in observed.instances if one.status is not None)
        self.gates[observed.key] = observed.primary_gates

    def evict(self, key: Key) -> None:
        self.addresses.pop(key, None)
        self.gates.pop(key, None)

    async def run(self, on_silence: Callable[[Key], None], period: float = PERIOD) -> None:
        """Work until cancelled."""
        for turn in itertools.cycle(range(TURNS)):
            async with asyncio.TaskGroup() as group:
                for key in self.addresses:
                    if hash(key) % TURNS == turn:
                        group.create_task(self._ask(key, on_silence))
                await asyncio.sleep(period / TURNS)

    async def _ask(self, key: Key, on_silence: Callable[[Key], None]) -> None:
        if not await self._is_well(key):
            on_silence(key)

    async def _is_well(self, key: Key) -> bool:
        """True if each Patroni can query its server, and no pooler reports that it cannot reach the primary."""
        for address in self.addresses.get(key, ()):
            if (await _first_bytes(address, self.port, _MEMBER_REQUEST)).split()[1:2] != [b"200"]:
                return False
        for gate in self.gates.get(key, ()):
            if _CUT_OFF.search(await _first_bytes(gate.address, gate.port, _GATE_REQUEST)):
                return False
        return True


async def _first_bytes(address: str, port: int, request: bytes) -> bytes:
    """Return the first bytes of the response, or nothing. They suffice, and an HTTP client would cost more."""
    try:
        async with asyncio.timeout(TIMEOUT):
            reader, writer = await asyncio.open_connection(address, port)
            try:
                writer.write(request)
                return await reader.read(4096)
            finally:
                writer.close()
    except OSError:
        return b""
