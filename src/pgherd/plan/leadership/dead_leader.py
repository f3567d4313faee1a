"""Releases the leader lock of a dead primary, so that failover does not wait for the lock to expire.

Patroni waits ``ttl`` seconds after the last renewal, because it cannot know whether the holder is alive. Kubernetes
can: the kubelet reports a container as terminated once its last process has exited.

Invariant: the lock is released only if its holder is certainly dead. Its node has reported the container as terminated,
and the lock was not renewed after that. Both times come from that node's clock. The patch is conditional on the lock's
resource version. A deleted pod or an unreachable node is no proof, but a node that is tainted as shut down
is.

With etcd, these objects are copies. A running member releases the lock itself, if it still has the copy's version.

By default this requires synchronous replication, where only a standby with every commit can be promoted. With
asynchronous replication the restarted container may have rows that the replicas lack, so the lock is left to expire
unless the manifest sets ``fastFailover``.
"""

from __future__ import annotations

import json
from collections.abc import Container, Iterator, Mapping
from datetime import datetime, timedelta

from pgherd.facts.observed import Observed
from pgherd.facts.pods import Pod
from pgherd.facts.store import LOCK_VERSION
from pgherd.facts.view import View
from pgherd.plan.etcd_steps import ReleaseInEtcd
from pgherd.plan.steps import PatchObject

POSTGRES = "postgres"
SECOND = timedelta(seconds=1)
"""Resolution of Kubernetes timestamps. No member can restart and take the lock within it."""


def plan_dead_leader(observed: Observed, shut_down: Container[str] = (), *, fast: bool) -> Iterator[PatchObject]:
    """Yield at most one step, using only pods and Patroni's objects.

    ``shut_down`` names the nodes that are known to be off. ``fast`` accepts the loss of rows.
    """
    for kind, lock in observed.held_locks.items():
        holder = lock.metadata.annotations["leader"]
        proof = _proof_of_death(observed, holder, lock, shut_down)
        if not proof or not _may_move(observed, holder, kind, fast=fast):
            continue
        freed: dict[str, object] = {"metadata": {"annotations": {"leader": None}}}
        step = PatchObject(
            reason=f"{proof}, so failover need not wait for its lock to expire",
            kind=kind,
            namespace=observed.key.namespace,
            name=lock.metadata.name,
            patch=freed if kind == "ConfigMap" else {**freed, "subsets": []},
            what=f"release the leader lock of {holder}",
            resource_version=lock.metadata.resource_version,
        )
        store = observed.store_of(holder)
        if store is None or not store.is_etcd:
            yield step
        elif version := lock.metadata.annotations.get(LOCK_VERSION):
            others = (pod for pod in observed.pods if pod.metadata.name != holder and pod.status.pod_ip)
            addresses = tuple(pod.status.pod_ip for pod in others if _runs(observed, pod.metadata.name))
            if addresses:
                yield ReleaseInEtcd(**vars(step), leader=holder, version=version, addresses=addresses)


def _proof_of_death(observed: Observed, holder: str, lock: View, shut_down: Container[str]) -> str:
    """Return why the holder is certainly dead; empty if it may be alive."""
    pod = next((pod for pod in observed.pods if pod.metadata.name == holder), None)
    # A pod that is still ready and not evicted contradicts the taint, which may be left from an earlier outage.
    if pod is not None and pod.spec.node_name in shut_down and (pod.metadata.deleting or not pod.ready):
        return f"node {pod.spec.node_name} of {holder} is shut down"
    ended, renewed = _end(pod), _time(lock.metadata.annotations.get("renewTime"))
    is_dead = ended is not None and renewed is not None and renewed < ended + SECOND
    return f"all processes of {holder} have exited" if is_dead else ""


def _end(pod: Pod | None) -> datetime | None:
    """Return when the PostgreSQL container last terminated. It may have restarted since."""
    status = pod.container(POSTGRES) if pod is not None else None
    if status is None:
        return None
    ended = status.state.terminated or status.last_state.terminated
    return _time(ended.finished_at) if ended is not None else None


def _time(text: str | None) -> datetime | None:
    try:
        timestamp = datetime.fromisoformat(text or "")
    except ValueError:
        return None
    return timestamp if timestamp.tzinfo else None


def _may_move(observed: Observed, holder: str, kind: str, *, fast: bool) -> bool:
    """True if another member can be promoted now, without losing acknowledged rows unless ``fast`` allows it."""
    dynamic = json.loads(_annotations(observed, kind, "config").get("config") or "{}")
    if dynamic.get("pause") or dynamic.get("standby_cluster"):
        return False
    synchronous = _annotations(observed, kind, "sync")
    if synchronous.get("leader") != holder:
        return fast and not dynamic.get("synchronous_mode")
    return any(_runs(observed, name.strip()) for name in (synchronous.get("sync_standby") or "").split(","))


def _annotations(observed: Observed, kind: str, part: str) -> Mapping[str, str]:
    state = observed.child(kind, f"{observed.key.name}-{part}")
    return state.metadata.annotations if state is not None else {}


def _runs(observed: Observed, name: str) -> bool:
    pod = next((pod for pod in observed.pods if pod.metadata.name == name), None)
    status = pod.container(POSTGRES) if pod is not None else None
    return status is not None and status.state.running is not None
