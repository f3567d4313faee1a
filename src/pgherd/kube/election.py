"""Leader election with a Lease. A guard checks the Lease before each of the leader's actions.

Invariant: the Lease guards of two candidates never hold at the same time. The holder may act until ``renew`` seconds
after it *sent* its last successful renewal. Another candidate may take the Lease only after seeing it unchanged for
``duration``, which is longer. Each uses its own monotonic clock; the timestamps in the Lease are informational.

A failed renewal is retried until the deadline. Then :meth:`Election.run` stops the work and raises
:class:`~pgherd.errors.NotLeading`, even if a request hangs. Renewals bypass the rate limit, so load cannot cost the
Lease.

A graceful shutdown releases the Lease after the work has stopped, so a standby takes over within ``retry`` seconds
instead of ``duration``. This also holds while the first write of the Lease is in flight.

Without permission for Leases, the record is kept in another object (:mod:`pgherd.kube.lock`). This fallback requires
:data:`MAX_REFUSALS` consecutive refusals while the other object is readable. A server that has just started, or does
not recognize our credentials, refuses everything for a while, and candidates that use different records would both
become leader.

The official client's ``leaderelection`` is not used: its deadline does not cover a hanging request, it exits on a
refused connection, it compares wall clocks, and it never releases a Lease.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
import random
import re
import socket
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, NoReturn

from pgherd.errors import AlreadyExists, Conflict, Forbidden, NotFound, NotLeading, PgherdError
from pgherd.facts.objects.shared_objects import Lease
from pgherd.kube.client import Kube
from pgherd.kube.lease_guard import LeaseGuard
from pgherd.kube.lock import KINDS, Lock
from pgjobs.keys import OPERATOR_ADDRESS

__all__ = ["Election", "LeaseGuard", "LeaseSettings", "lease_name", "own_identity"]

MAX_REFUSALS = 3

logger = logging.getLogger(__name__)


def own_identity() -> str:
    """A name that no other candidate has, not even the next process of the same pod."""
    return f"{socket.gethostname()}_{os.getpid()}_{random.randbytes(4).hex()}"


def lease_name(controller_id: str) -> str:
    """Return ``pgherd`` or ``pgherd-ID``: each controller ID has its own leader (spec lifecycle 1.5).

    Characters that are invalid in a name become hyphens. IDs that differ only in those share a leader, which is safe.
    The chart grants permissions on the same name (``pgherd.leaseName``).
    """
    tail = re.sub(r"[^a-z0-9.]+", "-", controller_id.lower()).strip("-.")
    return f"pgherd-{tail}" if tail else "pgherd"


@dataclass(frozen=True)
class LeaseSettings:
    """Lease timings in seconds, with the usual Kubernetes defaults. ``identity`` names this candidate."""

    namespace: str
    name: str = lease_name("")
    identity: str = field(default_factory=own_identity)
    duration: float = 15.0
    renew: float = 10.0
    retry: float = 2.0

    def __post_init__(self) -> None:
        if not self.duration > self.renew > 1.2 * self.retry > 0:
            raise ValueError("a lease needs duration > renew deadline > 1.2 * retry > 0")


class Election:
    """One candidate. ``guard`` holds while it is the leader; ``holder`` is the last leader that it saw.

    ``address`` is this candidate's API URL, published while it is the leader. ``holder_address`` is the leader's.
    """

    def __init__(self, kube: Kube, settings: LeaseSettings) -> None:
        self.guard = LeaseGuard()
        self.settings = settings
        self.holder = ""
        self.address = ""
        self.holder_address = ""
        self._locks = [Lock(kube, kind.at(settings.namespace, settings.name)) for kind in KINDS]
        self._refusals = 0
        self._wrote = False
        self._version = ""
        self._seen_at = float("-inf")
        self._deadline = float("-inf")

    @property
    def _lock(self) -> Lock:
        return self._locks[0]

    async def run(self, work: Callable[[], Awaitable[None]]) -> None:
        """Acquire the Lease, then run ``work`` until it returns or is cancelled.

        Raises NotLeading if the Lease is lost.
        """
        try:
            await self._acquire()
        except asyncio.CancelledError:
            if self._wrote:
                await self._release()
            raise
        working = asyncio.ensure_future(work())
        renewing = asyncio.ensure_future(self._renew())
        try:
            await asyncio.wait((working, renewing), return_when=asyncio.FIRST_COMPLETED)
        finally:
            if renewing.done():
                self.guard.close()
            await _stopped(working)
            self.guard.close()
            await _stopped(renewing)
            if renewing.cancelled():
                await self._release()
        if not renewing.cancelled():
            renewing.result()
        working.result()

    async def _acquire(self) -> None:
        while True:
            if await self._try_to_take():
                logger.info("%s: %s is the leader", self._lock, self.settings.identity)
                return
            await asyncio.sleep(self.settings.retry * (0.9 + 0.2 * random.random()))

    async def _try_to_take(self) -> bool:
        try:
            async with asyncio.timeout(self.settings.renew / 2):
                return await self._take()
        except (AlreadyExists, Conflict):
            return False  # another candidate was faster
        except Forbidden as error:
            logger.warning("%s: %s", self._lock, error)
            await self._count_refusal()
            return False
        except (PgherdError, TimeoutError) as error:
            logger.warning("%s: %s", self._lock, str(error) or "timed out")
            return False

    async def _count_refusal(self) -> None:
        """Fall back to the next kind of record if this one is persistently forbidden and another is readable."""
        try:
            async with asyncio.timeout(self.settings.renew / 2):
                others = [await lock.is_readable() for lock in self._locks[1:]]
        except (PgherdError, TimeoutError):
            return
        self._refusals = self._refusals + 1 if any(others) else 0
        if self._refusals >= MAX_REFUSALS:
            del self._locks[0]
            logger.warning("using %s for leader election instead. To fix: grant access to Leases", self._lock)

    async def _take(self) -> bool:
        sent = self._now()
        try:
            lease = await self._lock.read()
        except NotFound:
            self._wrote = True
            first = self._spec() | {"acquireTime": _wall_clock(), "leaseTransitions": 0}
            self._hold(await self._lock.create(first, self.address), sent)
            return True
        self._refusals = 0
        if lease.metadata.resource_version != self._version:
            self._saw(lease)
        duration = lease.spec.lease_duration_seconds or self.settings.duration
        if self.holder and self.holder != self.settings.identity and sent < self._seen_at + duration:
            return False
        sent = self._now()
        spec = self._spec() | {
            "leaseTransitions": (lease.spec.lease_transitions or 0) + 1,
            "acquireTime": _wall_clock(),
        }
        self._wrote = True
        self._hold(await self._lock.write(spec, lease.metadata.resource_version, self.address), sent)
        return True

    async def _renew(self) -> NoReturn:
        """Keep renewing. Raises NotLeading when the deadline passes or another candidate holds the Lease."""
        while True:
            await asyncio.sleep(min(self.settings.retry, max(0.0, self._deadline - self._now())))
            sent = self._now()
            try:
                async with asyncio.timeout_at(min(self._deadline, sent + self.settings.renew / 2)):
                    self._hold(await self._lock.write(self._spec(), self._version, self.address), sent)
                continue
            except (Conflict, NotFound):
                await self._check_holder()
            except (PgherdError, TimeoutError) as error:
                logger.warning("%s: could not be renewed: %s", self._lock, str(error) or "timed out")
            if self._now() >= self._deadline:
                raise NotLeading(
                    f"{self._lock} could not be renewed for {self.settings.renew:.0f} s; the work was stopped"
                )

    async def _check_holder(self) -> None:
        """Read the Lease after a conflict: either a response was lost, or another client took the Lease too early."""
        try:
            async with asyncio.timeout_at(self._deadline):
                lease = await self._lock.read()
        except NotFound:
            raise NotLeading(f"{self._lock} was deleted; the work was stopped") from None
        except (PgherdError, TimeoutError):
            return
        self._saw(lease)
        if self.holder != self.settings.identity:
            raise NotLeading(f"{self._lock} was taken by {self.holder or 'an unknown client'}; the work was stopped")

    async def _release(self) -> None:
        released = {"holderIdentity": "", "leaseDurationSeconds": 1, "renewTime": _wall_clock()}
        try:
            async with asyncio.timeout(self.settings.retry):
                lease = await self._lock.read()
                while lease.spec.holder_identity == self.settings.identity:
                    try:
                        lease = await self._lock.write(released, lease.metadata.resource_version)
                    except Conflict:  # one of our own writes was still in flight
                        lease = await self._lock.read()
        except (PgherdError, TimeoutError) as error:
            logger.info("%s: could not be released and will expire: %s", self._lock, str(error) or "no response")

    def _hold(self, lease: Lease, sent: float) -> None:
        self._saw(lease)
        self._deadline = sent + self.settings.renew
        self.guard.open_until(self._deadline)

    def _saw(self, lease: Lease) -> None:
        self._version = lease.metadata.resource_version
        self._seen_at = self._now()
        self.holder = lease.spec.holder_identity or ""
        self.holder_address = lease.metadata.annotations.get(OPERATOR_ADDRESS, "") if self.holder else ""

    def _spec(self) -> dict[str, Any]:
        return {
            "holderIdentity": self.settings.identity,
            "leaseDurationSeconds": math.ceil(self.settings.duration),
            "renewTime": _wall_clock(),
        }

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()


async def _stopped(task: asyncio.Future[Any]) -> None:
    """Cancel a task and wait until it has ended; its outcome is read elsewhere."""
    task.cancel()
    await asyncio.wait((task,))


def _wall_clock() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
