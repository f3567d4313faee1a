"""Reads the state of operators from their Leases and, if reachable, their HTTP API."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from pgherd.client.session import ReadingSession
from pgherd.kube.reader import Selection
from pgherd.kube.resources import LEASES
from pgherd.plain_http import http_get
from pgjobs.keys import OPERATOR_ADDRESS
from pgjobs.values import parse_time

WITHIN = 3.0
"""Timeout in seconds. The API is often unreachable from outside Kubernetes."""
PATHS = ("/status/", "/workers/all/queue/")


@dataclass(frozen=True)
class OperatorState:
    """One operator Lease.

    ``renewed`` is None without a leader. ``answers`` maps API paths to responses, and ``silence`` explains why there
    are none.
    """

    lease: str
    holder: str
    renewed: datetime | None
    duration: int
    answers: Mapping[str, Any] = field(default_factory=dict)
    silence: str = ""
    address: str = ""
    """Address of the leader's HTTP API."""

    @property
    def queue(self) -> list[str]:
        """Clusters that wait for a worker."""
        workers = self.answers.get("/workers/all/queue/") or {}
        return [key for worker in workers.values() for key in worker.get("Keys") or ()]

    @property
    def clusters(self) -> int | None:
        """Number of managed clusters, or None if the operator is unreachable."""
        return (self.answers.get("/status/") or {}).get("Clusters")


async def operators(session: ReadingSession) -> list[OperatorState]:
    """Operators with a Lease in the session's namespace. Raises Forbidden if Leases may not be listed."""
    leases = await session.kube.list(LEASES.whole(), Selection(session.namespace))
    ours = [lease for lease in leases if OPERATOR_ADDRESS in (lease["metadata"].get("annotations") or {})]
    return list(await asyncio.gather(*(_state(lease) for lease in ours)))


async def _state(lease: Mapping[str, Any]) -> OperatorState:
    spec, address = lease["spec"], lease["metadata"]["annotations"][OPERATOR_ADDRESS]
    renewed = parse_time(spec.get("renewTime"))
    holder, duration = str(spec.get("holderIdentity") or ""), int(spec.get("leaseDurationSeconds") or 0)
    name = lease["metadata"]["name"]
    if not (holder and address):
        return OperatorState(name, holder, renewed, duration, silence="no leader" if not holder else "")
    try:
        async with asyncio.timeout(WITHIN):
            answers = {path: json.loads((await http_get(address + path, {})).body) for path in PATHS}
    except (OSError, TimeoutError, ValueError) as error:
        silence = f"{address} is unreachable from here: {str(error) or 'timed out'}"
        return OperatorState(name, holder, renewed, duration, silence=silence, address=address)
    return OperatorState(name, holder, renewed, duration, answers, address=address)
