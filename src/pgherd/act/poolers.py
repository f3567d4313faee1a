"""Changes the settings of running poolers, and pauses their clients while the primary changes.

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
from urllib.parse import urlencode

import aiohttp
from yarl import URL

from pgherd.act.clients import PoolerPods
from pgherd.errors import PgherdError, Unreachable
from pgherd.facts.poolers import Gate
from pgherd.facts.secret import Secret
from pgherd.plan.children.pooler_settings import ConfigurePooler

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


async def configure(http: aiohttp.ClientSession, poolers: PoolerPods | None, step: ConfigurePooler) -> None:
    """Change the settings of one PgBouncer. A failed routine change is only logged: the next pass repeats it."""
    try:
        if poolers is None:
            raise PgherdError(f"{step.subject}: the password of the pooler's role is not known")
        await _request(http, poolers.password, step.gate, f"/settings?{urlencode(step.settings)}", 0)
    except PgherdError as error:
        if not step.is_routine:
            raise
        logger.warning("cannot configure the pooler: %s", error)


async def _ask(http: aiohttp.ClientSession, poolers: PoolerPods, gate: Gate, path: str, seconds: int) -> str:
    """Return the gate's answer; empty if the pod has no gate or cannot pause."""
    try:
        return await _request(http, poolers.password, gate, path, seconds)
    except PgherdError as error:
        logger.info("%s: cannot pause the pooler: %s", poolers.cluster, error)
        return ""


async def _request(http: aiohttp.ClientSession, password: Secret, gate: Gate, path: str, seconds: int) -> str:
    """Send a signed request that may take ``seconds`` longer than usual. Raises Unreachable or PgherdError."""
    timeout = aiohttp.ClientTimeout(total=seconds + 10.0, sock_connect=0.5)
    try:
        async with http.get(gate.url, timeout=timeout) as answer:
            nonce = (await answer.text()).strip()
        digest = hmac.new(password.reveal().encode(), f"{nonce} {path}".encode(), hashlib.sha256).hexdigest()
        # The path is signed, so it must be sent exactly as it is.
        url, headers = URL(f"{gate.url}{path}", encoded=True), {"Authorization": f"HMAC-SHA256 {nonce} {digest}"}
        async with http.post(url, headers=headers, timeout=timeout) as answer:
            text = (await answer.text()).strip()
    except (aiohttp.ClientError, TimeoutError, UnicodeDecodeError) as error:
        raise Unreachable(f"Pod/{gate.pod}: {str(error) or 'no answer'}") from error
    if answer.status != 200:
        raise PgherdError(f"Pod/{gate.pod} refused the request: {text[:200]}")
    return text
