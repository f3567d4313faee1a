"""Releases the leader lock of a dead primary, as the first action of a pass.

It reads only the caches, so writes resume within a second of the kubelet's report
(:mod:`pgherd.plan.leadership.dead_leader`).
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from pgherd.act.clients import Clients, Target
from pgherd.act.executor import act
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.draining_nodes import shut_down
from pgherd.facts.observed import Observed
from pgherd.facts.postgresql import PostgresqlResource
from pgherd.kube.caches import Caches
from pgherd.kube.resources import CONFIG_MAPS, ENDPOINTS, PODS, Resource
from pgherd.observe.manifest import read_manifest
from pgherd.plan.leadership.dead_leader import plan_dead_leader
from pgherd.plan.plan import Plan, Section
from pgherd.plan.steps import Step


async def free_lock(
    caches: Caches, clients: Clients, resource: PostgresqlResource, announce: Callable[[Observed, Step], None]
) -> None:
    """Release the lock if its holder is dead. A failed patch is harmless: the lock has changed since."""
    kinds: tuple[Resource[Any], ...] = (PODS, CONFIG_MAPS, ENDPOINTS)
    key = resource.key
    children = {kind.kind: {view.metadata.name: view for view in caches.children(kind, key)} for kind in kinds}
    observed = Observed(key, resource, None, children)
    nodes = shut_down(caches.nodes())
    if not any(plan_dead_leader(observed, nodes, fast=True)):
        return
    manifest = read_manifest(resource)
    fast = isinstance(manifest, Postgresql) and bool(manifest.spec.fast_failover)
    section = Section("dead leader", tuple(plan_dead_leader(observed, nodes, fast=fast)))
    await act(Plan(key, (section,)), clients, Target(), partial(announce, observed))
