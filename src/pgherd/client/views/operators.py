"""What operators say about themselves: by their Leases, and where one can reach them by their HTTP API."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from pgherd.client.session import ReadingSession
from pgherd.http_get import http_get
from pgherd.kube.lock import ADDRESS
from pgherd.kube.reader import Selection
from pgherd.kube.resources import LEASES

WITHIN = 3.0
"""Seconds for an answer; from outside of a cluster there often is none."""
PATHS = ("/status/", "/workers/all/queue/")


@dataclass(frozen=True)
class OperatorState:
    """One Lease. ``holder`` renewed it at ``renewed``, None when nobody leads. ``answers``: path → content;
    ``silence``: why there are none."""

    lease: str
    holder: str
    renewed: datetime | None
    duration: int
    answers: Mapping[str, Any] = field(default_factory=dict)
    silence: str = ""
    address: str = ""
    """Of its HTTP API, while it leads."""

    @property
    def queue(self) -> list[str]:
        """Clusters that wait for a worker."""
        workers = self.answers.get("/workers/all/queue/") or {}
        return [key for worker in workers.values() for key in worker.get("Keys") or ()]

    @property
    def clusters(self) -> int | None:
        """Clusters that it looks after; None when it could not be asked."""
        return (self.answers.get("/status/") or {}).get("Clusters")


async def operators(session: ReadingSession) -> list[OperatorState]:
    """Those with a Lease in the session's namespace. Raises Forbidden when Leases may not be listed."""
    leases = await session.kube.list(LEASES.whole(), Selection(session.namespace))
    ours = [lease for lease in leases if ADDRESS in (lease["metadata"].get("annotations") or {})]
    return list(await asyncio.gather(*(_state(lease) for lease in ours)))


async def _state(lease: Mapping[str, Any]) -> OperatorState:
    spec, address = lease["spec"], lease["metadata"]["annotations"][ADDRESS]
    renewed = datetime.fromisoformat(spec["renewTime"]) if spec.get("renewTime") else None
    holder, duration = str(spec.get("holderIdentity") or ""), int(spec.get("leaseDurationSeconds") or 0)
    name = lease["metadata"]["name"]
    if not (holder and address):
        return OperatorState(name, holder, renewed, duration, silence="nobody leads" if not holder else "")
    try:
        async with asyncio.timeout(WITHIN):
            answers = {path: json.loads((await http_get(address + path, {})).body) for path in PATHS}
    except (OSError, TimeoutError, ValueError) as error:
        silence = f"{address} cannot be asked from here: {str(error) or 'no answer in time'}"
        return OperatorState(name, holder, renewed, duration, silence=silence, address=address)
    return OperatorState(name, holder, renewed, duration, answers, address=address)
