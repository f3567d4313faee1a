"""Changes the settings of running poolers, and pauses their clients while the primary changes.

This needs pgherd's pooler image (see ``src/pgherd_pooler/gate.py``). With other images, clients lose their connections.
A gate reopens by itself even if the operator dies.

Invariant: a gate does not reopen to a server that is being replaced, unless the step fails or :data:`LONG` seconds have
passed. The gate recognizes the next server itself. If it cannot, the operator waits until the old one has stopped.
A step that is given up does not wait for the gates to reopen, because the next server may need another step.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from dataclasses import dataclass
from urllib.parse import urlencode

import aiohttp
from yarl import URL

from pgherd.act.clients import Clients, PoolerPods
from pgherd.act.waiting import ANSWERS_WITHIN, STOPS_WITHIN, Question, becomes_true
from pgherd.errors import PgherdError, Unreachable
from pgherd.facts.poolers import LABEL, Gate, gates_of
from pgherd.facts.secret import Secret
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS
from pgherd.plan.poolers.settings import ConfigurePooler

logger = logging.getLogger(__name__)

SHORT = 20
"""Seconds that clients wait at most for another leader after the step has ended, or the operator has died."""
LONG = 110
"""Maximum pause in seconds. A data swap or a restart of the only member requests all of it at once.

PgBouncer disconnects clients after 120 s (``query_wait_timeout``).
"""
POLL_INTERVAL = 0.5
"""Seconds between the searches for new pods, and between the attempts to reach a pod that is starting."""
RESUME, OTHER_SERVER = "resume", "other-server"
"""Conditions that end the pause of a gate. A system identifier is one too."""


@dataclass(frozen=True)
class Replacement:
    """How to tell the end of a step that only requests another server, which starts later."""

    has_stopped: Question
    """True if the old server takes no more clients. It serves the gates that cannot recognize the next one."""
    has_ended: Question | None = None
    """True if the replacement has failed or is complete, so that any server is the right one."""
    until: str = OTHER_SERVER


PauseFor = Callable[[Replacement], AbstractAsyncContextManager[None]]
""":func:`clients_wait_for`, with the poolers of one cluster."""


async def prepare(http: aiohttp.ClientSession, poolers: PoolerPods) -> None:
    """Let a pause that follows at once take effect sooner. A pod that fails, or lacks this request, is only slower."""

    async def ask(gate: Gate) -> None:
        with suppress(PgherdError, TimeoutError):
            async with asyncio.timeout(ANSWERS_WITHIN):
                await _request(http, poolers.password, gate, "/prepare", 0)

    await asyncio.gather(*(ask(gate) for gate in poolers.gates if gate.ready))


@asynccontextmanager
async def clients_wait(
    clients: Clients, poolers: PoolerPods, seconds: int = SHORT, *, at_once: bool = False
) -> AsyncIterator[None]:
    """Keep all gates closed during the block, for at most :data:`LONG` seconds.

    Afterwards they reopen when the leader is usable, or within ``seconds``. Raises no errors of its own. With
    ``at_once``, the block does not wait for open transactions, which cannot finish without a primary.
    """
    pause = _Pause(clients, poolers, seconds)
    try:
        await pause.begin(at_once=at_once)
        yield
    finally:
        try:
            if not clients.running.given_up:
                await pause.release()
        finally:
            await pause.leave()


@asynccontextmanager
async def clients_wait_for(clients: Clients, poolers: PoolerPods | None, change: Replacement) -> AsyncIterator[None]:
    """Keep all gates closed until the server that the block requests is usable, or until the block fails.

    If the operator stops, the gates stay closed, because the replacement goes on without it.
    """
    if poolers is None:
        yield
        await becomes_true(STOPS_WITHIN, change.has_stopped)
        return
    pause = _Pause(clients, poolers, LONG, change.until)
    try:
        await pause.begin()
        yield
    except Exception:
        await pause.release()
        raise
    else:
        await pause.end_after(change)
    finally:
        await pause.leave(change.has_stopped if change.until != OTHER_SERVER else None)


class _Pause:
    """The closed gates of one step. Each has its own task, so that a silent pod delays no other."""

    def __init__(self, clients: Clients, poolers: PoolerPods, seconds: int, until: str = RESUME) -> None:
        self._clients, self._poolers, self._seconds, self._until = clients, poolers, seconds, until
        self._now = asyncio.get_running_loop().time
        self._deadline = self._now() + LONG
        self._ended = asyncio.Event()
        self._holders: dict[str, asyncio.Task[None]] = {}
        self._gates: list[Gate] = []
        self._deciding: list[Gate] = []
        """The gates that recognize the next server."""
        self._dependent: list[Gate] = []
        """The gates that wait for the operator."""
        self._search = asyncio.create_task(self._add_new_pods())

    async def begin(self, *, at_once: bool = False) -> None:
        """Close the known gates."""
        first_requests = [self._add(gate, self._until) for gate in self._poolers.gates]
        if first_requests and not at_once:
            await asyncio.wait(first_requests)

    async def release(self) -> None:
        """Reopen all gates to any usable server, and wait until they have answered."""
        await asyncio.gather(self._end(), *(self._ask(gate, "/resume") for gate in self._deciding))

    async def end_after(self, change: Replacement) -> None:
        """Wait until all gates have reopened to the next server, or the time is up."""

        async def is_over() -> bool:
            if await _has_ended(change):
                return True
            if self._deciding and not self._dependent:
                return all(self._holders[gate.pod].done() for gate in self._deciding)
            return await change.has_stopped()

        holds_clients = bool(self._deciding or self._dependent)
        await becomes_true(self._deadline - self._now() if holds_clients else STOPS_WITHIN, is_over)
        if self._now() >= self._deadline:
            logger.warning("%s: the poolers' pause has reached its limit of %d s", self._poolers.cluster, LONG)
        await (self.release() if await _has_ended(change) else self._end())

    async def leave(self, has_stopped: Question | None = None) -> None:
        """Stop holding the gates. If the step was given up, tell them to reopen once any server is usable.

        ``has_stopped`` must agree to that, if the old server is not the one that was lost.
        """
        for task in (self._search, *self._holders.values()):
            task.cancel()
        if self._clients.running.given_up and (has_stopped is None or await has_stopped()):
            # A gate answers only when it has reopened.
            with suppress(TimeoutError):
                async with asyncio.timeout(ANSWERS_WITHIN):
                    await asyncio.gather(*(self._ask(gate, "/resume") for gate in self._gates))

    @property
    def _until_for_late_gates(self) -> str:
        """A gate that closes after the step has begun could take the next server for the old one."""
        return RESUME if self._until == OTHER_SERVER else self._until

    def _add(self, gate: Gate, until: str) -> asyncio.Task[str | None]:
        """Keep the gate closed until the end. Return the first request to it."""
        self._gates.append(gate)
        first_request = asyncio.create_task(self._close(gate, until))
        self._holders[gate.pod] = asyncio.create_task(self._hold(gate, first_request))
        return first_request

    async def _add_new_pods(self) -> None:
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
                        self._add(gate, self._until_for_late_gates)

    async def _end(self) -> None:
        """Reopen the dependent gates, and wait for all gates."""
        self._search.cancel()
        self._ended.set()
        await asyncio.gather(*self._holders.values())

    async def _hold(self, gate: Gate, first_request: asyncio.Task[str | None]) -> None:
        until = await first_request
        while until is None and not gate.ready and await self._continues_after(POLL_INTERVAL):
            until = await self._close(gate, self._until_for_late_gates)
        if until == RESUME:
            self._dependent.append(gate)
            await self._renew_until_end(gate)
            await self._ask(gate, "/resume")
        elif until is not None:
            self._deciding.append(gate)
            await self._ask(gate, "/resume" if self._ended.is_set() else "/wait")

    async def _renew_until_end(self, gate: Gate) -> None:
        """Renew the pause before it expires. The old primary accepts writes throughout a slow checkpoint."""
        while await self._continues_after(self._seconds / 2):
            await self._close(gate, RESUME)
        await self._ended.wait()

    async def _continues_after(self, seconds: float) -> bool:
        """Sleep, but not beyond the end of the step. Return True if clients must still wait."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._ended.wait()
        return not self._ended.is_set() and self._now() < self._deadline

    async def _close(self, gate: Gate, until: str) -> str | None:
        """Return the condition that ends the pause; None if there is no pause."""
        seconds = min(self._seconds, max(1, round(self._deadline - self._now())))
        answer = await self._ask(gate, f"/pause?{urlencode({'seconds': seconds, 'until': until})}")
        outcome, _, condition = answer.partition(" until ")
        if outcome == "busy":
            logger.info("%s: clients of Pod/%s still have server connections", self._poolers.cluster, gate.pod)
        return (condition or RESUME) if outcome else None

    async def _ask(self, gate: Gate, path: str) -> str:
        """Return the gate's answer; empty if the pod has no gate or cannot pause."""
        try:
            return await _request(self._clients.http, self._poolers.password, gate, path, self._seconds)
        except PgherdError as error:
            level = logging.INFO if gate.ready else logging.DEBUG
            logger.log(level, "%s: cannot pause the pooler: %s", self._poolers.cluster, error)
            return ""


async def _has_ended(change: Replacement) -> bool:
    """A failed read is no reason to reopen a gate."""
    try:
        return change.has_ended is not None and await change.has_ended()
    except PgherdError:
        return False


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
