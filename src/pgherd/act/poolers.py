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
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlencode

import aiohttp
from yarl import URL

from pgherd.act.clients import Clients, PoolerPods
from pgherd.errors import PgherdError, Unreachable
from pgherd.facts.poolers import LABEL, Gate, gates_of
from pgherd.facts.secret import Secret
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS
from pgherd.plan.children.pooler_settings import ConfigurePooler

logger = logging.getLogger(__name__)

SHORT = 20
"""Seconds that clients wait at most for another leader after the step has ended, or the operator has died."""
LONG = 110
"""Maximum pause in seconds. A data swap or a restart of the only member requests all of it at once.

PgBouncer disconnects clients after 120 s (``query_wait_timeout``).
"""
POLL_INTERVAL = 0.5
"""Seconds between the searches for new pods, and between the attempts to reach a pod that is starting."""


@asynccontextmanager
async def clients_wait(
    clients: Clients, poolers: PoolerPods, seconds: int = SHORT, *, at_once: bool = False
) -> AsyncIterator[None]:
    """Keep all gates closed during the block, for at most :data:`LONG` seconds.

    Afterwards they reopen when the primary accepts writes, or within ``seconds``. Raises no errors of its own. With
    ``at_once``, the block does not wait for open transactions, which cannot finish without a primary.
    """
    pause = _Pause(clients, poolers, seconds)
    first_requests = [pause.add(gate) for gate in poolers.gates]
    search = asyncio.create_task(pause.add_new_pods())
    try:
        if first_requests and not at_once:
            await asyncio.wait(first_requests)
        yield
    finally:
        search.cancel()
        await pause.end()


class _Pause:
    """The closed gates of one step. Each has its own task, so that a silent pod delays no other."""

    def __init__(self, clients: Clients, poolers: PoolerPods, seconds: int) -> None:
        self._clients, self._poolers, self._seconds = clients, poolers, seconds
        self._now = asyncio.get_running_loop().time
        self._deadline = self._now() + LONG
        self._ended = asyncio.Event()
        self._holders: dict[str, asyncio.Task[None]] = {}

    def add(self, gate: Gate) -> asyncio.Task[bool]:
        """Keep the gate closed until the end. Return the first request to it."""
        first_request = asyncio.create_task(self._close(gate))
        self._holders[gate.pod] = asyncio.create_task(self._hold(gate, first_request))
        return first_request

    async def add_new_pods(self) -> None:
        """Add the pods that start during the step. A drained node loses a pooler pod together with its primary."""
        cluster = self._poolers.cluster
        pooler = next((gate.pooler for gate in self._poolers.gates if not gate.is_sidecar), None)
        while pooler is not None and await self._continues_after(POLL_INTERVAL):
            try:
                pods = await self._clients.kube.list(PODS, Selection(cluster.namespace, f"{LABEL}={pooler}"))
            except PgherdError as error:
                logger.warning("%s: cannot look for new pooler pods to pause: %s", cluster, error)
            else:
                for gate in gates_of(cluster.name, pods):
                    if gate.pod not in self._holders:
                        self.add(gate)

    async def end(self) -> None:
        """Reopen the gates, and wait until they have answered."""
        self._ended.set()
        await asyncio.gather(*self._holders.values())

    async def _hold(self, gate: Gate, first_request: asyncio.Task[bool]) -> None:
        """Renew the pause before it expires. The old primary accepts writes throughout a slow checkpoint."""
        is_closed = await first_request
        while not is_closed and not gate.ready and await self._continues_after(POLL_INTERVAL):
            is_closed = await self._close(gate)
        if is_closed:
            while await self._continues_after(self._seconds / 2):
                await self._close(gate)
            await self._ended.wait()
            await self._ask(gate, "/resume")

    async def _continues_after(self, seconds: float) -> bool:
        """Sleep, but not beyond the end of the step. Return True if clients must still wait."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._ended.wait()
        return not self._ended.is_set() and self._now() < self._deadline

    async def _close(self, gate: Gate) -> bool:
        seconds = min(self._seconds, max(1, round(self._deadline - self._now())))
        answer = await self._ask(gate, f"/pause?seconds={seconds}")
        if answer == "busy":
            logger.info("%s: transactions in Pod/%s did not end in time", self._poolers.cluster, gate.pod)
        return bool(answer)

    async def _ask(self, gate: Gate, path: str) -> str:
        """Return the gate's answer; empty if the pod has no gate or cannot pause."""
        try:
            return await _request(self._clients.http, self._poolers.password, gate, path, self._seconds)
        except PgherdError as error:
            level = logging.INFO if gate.ready else logging.DEBUG
            logger.log(level, "%s: cannot pause the pooler: %s", self._poolers.cluster, error)
            return ""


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
