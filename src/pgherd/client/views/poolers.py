"""Reads the connection poolers of a cluster, whichever operator created them."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.client.session import ReadingSession
from pgherd.errors import Forbidden
from pgherd.facts.poolers import LABEL, running_poolers
from pgherd.kube.reader import Selection
from pgherd.kube.resources import DEPLOYMENTS, PODS, SERVICES


@dataclass(frozen=True)
class PoolerRow:
    """One pooler. ``ready`` and ``desired`` count pods. ``address`` is its Service's. ``note`` names a problem."""

    name: str
    ready: int
    desired: int
    address: str = ""
    note: str = ""
    starting: bool = False

    @property
    def pods(self) -> str:
        return f"{self.ready}/{self.desired}"


async def read_poolers(session: ReadingSession, cluster: str) -> tuple[PoolerRow, ...]:
    """Read the cluster's poolers. Empty if the user may not list them."""
    names = (f"{cluster}-pooler", f"{cluster}-pooler-repl")
    selection = Selection(session.namespace, f"{LABEL} in ({','.join(names)})")
    try:
        deployments, pods, services = await asyncio.gather(
            session.kube.list(DEPLOYMENTS, selection),
            session.kube.list(PODS, selection),
            session.kube.list(SERVICES.whole(), selection),
        )
    except Forbidden as refusal:
        session.unread.add("poolers", refusal)
        return ()
    addresses = {service["metadata"]["name"]: _address(service["spec"]) for service in services}
    own = tuple(
        PoolerRow(
            name=pooler.name,
            ready=pooler.ready,
            desired=pooler.desired,
            address=addresses.get(pooler.name, ""),
            note=pooler.trouble or ("starting" if pooler.starting and pooler.ready < pooler.desired else ""),
            starting=pooler.starting and not pooler.trouble,
        )
        for pooler in running_poolers(deployments, pods)
    )
    beside = [service for service in services if LABEL not in service["spec"].get("selector", {LABEL: ""})]
    return (*own, *[await _sidecars(session, service) for service in beside])


async def _sidecars(session: ReadingSession, service: Mapping[str, Any]) -> PoolerRow:
    """The row for the PgBouncer sidecars behind this Service."""
    pods = await session.kube.list(PODS, Selection.with_labels(session.namespace, service["spec"]["selector"]))
    ready = sum(pod.ready for pod in pods)
    name, address = service["metadata"]["name"], _address(service["spec"])
    return PoolerRow(name, ready, len(pods), address, "beside PostgreSQL", starting=not ready)


def _address(service: Mapping[str, object]) -> str:
    return str(service.get("clusterIP") or "")
