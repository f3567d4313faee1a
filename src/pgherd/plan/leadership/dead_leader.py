"""Releases the leader lock of a dead primary, so that failover does not wait for the lock to expire.

Patroni waits ``ttl`` seconds after the last renewal, because it cannot know whether the holder is alive. Kubernetes
can: the kubelet reports a container as terminated once its last process has exited.

Invariant: the lock is released only if its holder is certainly dead. Its node has reported the container as terminated,
and the lock was not renewed after that. Both times come from that node's clock. The patch is conditional on the lock's
resource version. A deleted pod or an unreachable node is no proof, but a node that is tainted as shut down
is.

With etcd, the observed lock is a copy. A running member releases the lock itself, if it still has the copy's version.

By default this requires synchronous replication, where only a standby with every commit can be promoted. With
asynchronous replication the restarted container may have rows that the replicas lack, so the lock is left to expire
unless the manifest sets ``fastFailover``.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from datetime import datetime, timedelta

from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import Lock
from pgherd.facts.pods import Pod
from pgherd.facts.unknown import Unknown
from pgherd.plan.store_steps import ReleaseInEtcd, ReleaseLock

POSTGRES = "postgres"
SECOND = timedelta(seconds=1)
"""Resolution of Kubernetes timestamps. No member can restart and take the lock within it."""


def plan_dead_leader(observed: Observed, shut_down: Container[str] = (), *, fast: bool) -> Iterator[ReleaseLock]:
    """Yield at most one step, using only pods and Patroni's state.

    ``shut_down`` names the nodes that are known to be off. ``fast`` accepts the loss of rows.
    """
    for lock in observed.known_state.locks:
        holder = lock.holder
        proof = _proof_of_death(observed, lock, shut_down)
        if not proof or not _may_move(observed, lock, fast=fast):
            continue
        step = ReleaseLock(
            reason=f"{proof}, so failover need not wait for its lock to expire",
            namespace=observed.key.namespace,
            lock=lock,
            what=f"release the leader lock of {holder}",
            removes_address=lock.has_address,
        )
        store = observed.store_of(holder)
        if store is None or not store.is_etcd:
            yield step
        elif lock.etcd_version:
            others = (pod for pod in observed.pods if pod.metadata.name != holder and pod.status.pod_ip)
            addresses = tuple(pod.status.pod_ip for pod in others if _runs(observed, pod.metadata.name))
            if addresses:
                yield ReleaseInEtcd(**vars(step), addresses=addresses)


def _proof_of_death(observed: Observed, lock: Lock, shut_down: Container[str]) -> str:
    """Return why the holder is certainly dead; empty if it may be alive."""
    holder = lock.holder
    pod = next((pod for pod in observed.pods if pod.metadata.name == holder), None)
    # A pod that is still ready and not evicted contradicts the taint, which may be left from an earlier outage.
    if pod is not None and pod.spec.node_name in shut_down and (pod.metadata.deleting or not pod.ready):
        return f"node {pod.spec.node_name} of {holder} is shut down"
    ended, renewed = _end(pod), lock.renewed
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


def _may_move(observed: Observed, lock: Lock, *, fast: bool) -> bool:
    """True if another member can be promoted now, without losing acknowledged rows unless ``fast`` allows it."""
    dynamic = lock.configuration
    if isinstance(dynamic, Unknown) or dynamic.get("pause") or dynamic.get("standby_cluster"):
        return False
    if lock.synchronous_standbys is None:
        return fast and not dynamic.get("synchronous_mode")
    return any(_runs(observed, name) for name in lock.synchronous_standbys)


def _runs(observed: Observed, name: str) -> bool:
    pod = next((pod for pod in observed.pods if pod.metadata.name == name), None)
    status = pod.container(POSTGRES) if pod is not None else None
    return status is not None and status.state.running is not None
