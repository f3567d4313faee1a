"""Pauses pooler clients between transactions while the primary changes, so that they see only a delay.

This needs pgherd's pooler image (see ``src/pgherd_pooler/gate.py``). With other images, clients lose their connections.
A gate reopens by itself even if the operator dies.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import aiohttp

from pgherd.act.clients import PoolerPods

logger = logging.getLogger(__name__)

SHORT = 20
"""Seconds that clients wait at most for another leader: twice what Patroni needs."""
LONG = 110
"""Maximum pause in seconds during a data swap or a restart of the only member.

PgBouncer disconnects clients after 120 s (``query_wait_timeout``).
"""


@asynccontextmanager
async def clients_wait(
    http: aiohttp.ClientSession, poolers: PoolerPods, seconds: int = SHORT, *, at_once: bool = False
) -> AsyncIterator[None]:
    """Close all gates for the block. They reopen when the primary accepts writes, or after ``seconds``.

    Raises no errors of its own. With ``at_once``, the block does not wait for open transactions, which cannot finish
    without a primary.
    """
    closing = asyncio.gather(
        *(_ask(http, poolers, gate, f"/pause?seconds={seconds}", seconds) for gate in poolers.gates)
    )
    try:
        if not at_once:
            await closing
        yield
    finally:
        answers = await closing
        if "busy" in answers:
            logger.info("%s: some transactions did not end in time, and were cut off", poolers.cluster)
        closed = [gate for gate, answer in zip(poolers.gates, answers, strict=True) if answer]
        await asyncio.gather(*(_ask(http, poolers, gate, "/resume", seconds) for gate in closed))


async def _ask(http: aiohttp.ClientSession, poolers: PoolerPods, gate: tuple[str, int], path: str, seconds: int) -> str:
    """The pod's answer to a signed request; empty when it has no gate. ``seconds``: how long the gate stays closed."""
    address, port = gate
    host = f"[{address}]" if ":" in address else address
    url, patience = f"http://{host}:{port}", aiohttp.ClientTimeout(total=seconds + 10.0, sock_connect=0.5)
    try:
        async with http.get(url, timeout=patience) as answer:
            nonce = (await answer.text()).strip()
        key, message = poolers.password.reveal().encode(), f"{nonce} {path}".encode()
        signature = f"HMAC-SHA256 {nonce} {hmac.new(key, message, hashlib.sha256).hexdigest()}"
        async with http.post(f"{url}{path}", headers={"Authorization": signature}, timeout=patience) as answer:
            return (await answer.text()).strip() if answer.status == 200 else ""
    except (aiohttp.ClientError, TimeoutError, UnicodeDecodeError) as error:
        logger.info("%s: cannot pause the pooler at %s: %s", poolers.cluster, address, error)
        return ""
