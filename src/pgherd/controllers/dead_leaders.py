"""Releases the leader lock of a dead primary (:mod:`pgherd.plan.leadership.dead_leader`).

Invariant: the release waits for nothing that a cluster can prolong. It has its own queue, so it does not wait for a
pass, not even for one of the same cluster. It reads only the caches and one field of the manifest, and its request
bypasses the rate limit. The patch is conditional, so it is safe while a pass runs. Only ``fastFailover`` also asks the
replicas, with a short timeout.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

import msgspec

from pgherd.act import etcd
from pgherd.act.clients import Clients
from pgherd.act.patroni_state import release_lock
from pgherd.controllers.current import CLUSTER
from pgherd.controllers.report import Reporter
from pgherd.desired.databases.rotation import NEXT_PASSWORD
from pgherd.errors import NotLeading, PgherdError
from pgherd.facts.draining_nodes import shut_down
from pgherd.facts.key import Key
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.observed import Observed
from pgherd.facts.secret import Secret
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.queue import Queue, work
from pgherd.kube.resources import (
    NODES,
    PODS,
    POSTGRESQLS,
    SECRETS,
    STATEFUL_SETS,
    Resource,
)
from pgherd.kube.store import Change
from pgherd.observe.patroni_state import RESOURCES, read_patroni_state
from pgherd.observe.replica_streams import StreamEnds, read_streams
from pgherd.patroni.client import Members
from pgherd.patroni.login import api_password
from pgherd.plan.leadership.dead_leader import dead_asynchronous_primary, plan_dead_leader
from pgherd.plan.store_steps import ReleaseInEtcd, ReleaseLock
from pgherd.planning.passes import session

logger = logging.getLogger(__name__)

KINDS: tuple[Resource[Any], ...] = (PODS, *RESOURCES)
INPUTS = (*KINDS, NODES, POSTGRESQLS)
"""The kinds whose changes can allow a release."""
WORKERS = 8
"""Releases in flight. A lost node takes many primaries with it."""


class NoStreamingReplica(PgherdError):
    """A fast failover lacks its evidence. The check is repeated, because a replica may only have missed the request."""

    retry_after = 1.0


class _Spec(msgspec.Struct, rename="camel"):
    fast_failover: Any = None


@dataclass(frozen=True)
class DeadLeaders:
    """Checks each cluster that is added to ``queue``."""

    caches: Caches
    kube: Kube
    reporter: Reporter
    is_managed: Callable[[PostgresqlResource], bool]
    queue: Queue[Key] = field(default_factory=Queue)
    stream_ends: StreamEnds = field(default_factory=StreamEnds)

    def on_change(self, change: Change) -> None:
        """Record the end of a replica's stream when it is reported."""
        if isinstance(change.old, Pod):
            new = change.new if isinstance(change.new, Pod) else None
            self.stream_ends.note(change.old, new, datetime.now(UTC))

    async def run(self) -> None:
        """Work until cancelled. Raises NotLeading."""
        await work(self.queue, self._check, WORKERS)

    async def _check(self, key: Key) -> None:
        CLUSTER.set(key)
        resource = self.caches.get(POSTGRESQLS, *key)
        try:
            if resource is not None and self.is_managed(resource):
                await self._release(resource)
        except NotLeading:
            raise
        except PgherdError as error:
            seconds = self.queue.retry(key, at_least=getattr(error, "retry_after", None) or 0.0)
            logger.info("%s: %s; next try in %.1f s", key, error, seconds)
        else:
            self.queue.reset_backoff(key)
        await asyncio.sleep(0)  # a check without a release awaits nothing, and thousands may be queued

    async def _release(self, resource: PostgresqlResource) -> None:
        key = resource.key
        children = {kind.kind: {view.metadata.name: view for view in self.caches.children(kind, key)} for kind in KINDS}
        observed = Observed(key, resource, None, children, patroni_state=read_patroni_state(key.name, children))
        for step in await self._steps(observed, resource):
            self.reporter.announce(observed, step)
            if isinstance(step, ReleaseInEtcd) and not await self._release_in_etcd(key, step):
                continue
            await release_lock(self.kube, step, urgent=True)

    async def _steps(self, observed: Observed, resource: PostgresqlResource) -> list[ReleaseLock]:
        nodes = shut_down(filter(None, (self.caches.node(pod.spec.node_name) for pod in observed.pods)))
        steps = list(plan_dead_leader(observed, nodes))
        primary = dead_asynchronous_primary(observed, nodes)
        if steps or not primary or not _wants_fast_failover(resource):
            return steps
        async with session() as http:
            streams = await read_streams(http, tuple(observed.pods), primary, self.stream_ends)
        if steps := list(plan_dead_leader(observed, nodes, streams)):
            return steps
        raise NoStreamingReplica(f"{primary} keeps its lock: no replica is known to have streamed until it stopped")

    async def _release_in_etcd(self, key: Key, step: ReleaseInEtcd) -> bool:
        """Use connections of its own, because a pass may occupy those to the same members."""
        async with session() as http:
            Clients(self.kube, http).check_leadership()
            return await etcd.release(Members(http, self._passwords(key)), step)

    def _passwords(self, key: Key) -> tuple[Secret, ...]:
        """Return the passwords for Patroni's API, from the superuser's Secret as the StatefulSet names it."""
        statefulset = self.caches.get(STATEFUL_SETS, *key)
        source = statefulset.variables.get("PGPASSWORD_SUPERUSER", {}).get("valueFrom", {}) if statefulset else {}
        secret = self.caches.get(SECRETS, key.namespace, source.get("secretKeyRef", {}).get("name", ""))
        passwords = map(secret.data.get, ("password", NEXT_PASSWORD)) if secret is not None else ()
        return tuple(api_password(password) for password in passwords if password)


def _wants_fast_failover(resource: PostgresqlResource) -> bool:
    try:
        return msgspec.json.decode(resource.spec, type=_Spec).fast_failover is True
    except msgspec.ValidationError:
        return False
