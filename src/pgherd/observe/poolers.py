"""Asks PgBouncer's gates for the settings that can change without a new pod, and whether they reach the server.

Only pgherd's pooler image has a gate. Pods that do not answer are left out.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import replace

import msgspec

from pgherd.facts.poolers import ERROR, UNREACHABLE, Gate
from pgherd.http_library import aiohttp

TIMEOUT = aiohttp.ClientTimeout(total=2.0, sock_connect=0.5)


async def answering_gates(http: aiohttp.ClientSession, gates: Iterable[Gate]) -> tuple[Gate, ...]:
    """Return the gates that report their settings, with those settings."""

    async def ask(gate: Gate) -> Gate | None:
        try:
            async with http.get(f"{gate.url}/settings", timeout=TIMEOUT) as answer:
                settings = msgspec.json.decode(await answer.read(), type=dict[str, str])
        except (aiohttp.ClientError, TimeoutError, msgspec.DecodeError):
            return None
        seconds = answer.headers.get(UNREACHABLE, "")
        return replace(
            gate,
            settings=settings,
            unreachable_for=int(seconds) if seconds.isdecimal() else 0,
            error=answer.headers.get(ERROR, ""),
            closes_idle_connections=bool(seconds),
        )

    answers = await asyncio.gather(*(ask(gate) for gate in gates if gate.ready))
    return tuple(gate for gate in answers if gate is not None)
