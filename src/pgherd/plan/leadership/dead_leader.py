"""Releases the leader lock of a dead primary, so that failover does not wait for the lock to expire.

Patroni waits ``ttl`` seconds after the last renewal, because it cannot know whether the holder is alive. Kubernetes
can: the kubelet reports a container as terminated once its last process has exited.

Invariant: the lock is released only if its holder is certainly dead. Its node has reported the container as terminated,
and the lock was not renewed after that. Both times come from that node's clock. The patch is conditional on the lock's
resource version. A deleted pod or an unreachable node is no proof, but a node that is tainted as shut down
is.

With etcd, the observed lock is a copy. A running member releases the lock itself, if it still has the copy's version.

By default this requires synchronous replication, where only a standby with every commit can be promoted. With
asynchronous replication the restarted container may have rows that the replicas lack, so the lock is left to expire.
``fastFailover`` accepts the loss of the commits that were on their way to a replica. It therefore needs evidence that
a replica was streaming from this primary until its death.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from datetime import datetime, timedelta

from pgherd.facts.members import Member
from pgherd.facts.objects.pods import Pod
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import Lock
from pgherd.facts.reports.replica_streams import ReplicaStreams
from pgherd.facts.unknown import Unknown
from pgherd.plan.store_steps import ReleaseInEtcd, ReleaseLock
from pgjobs.values import parse_time

POSTGRES = "postgres"
SECOND = timedelta(seconds=1)
"""Resolution of Kubernetes timestamps. No member can restart and take the lock within it."""
EXIT_DELAY = timedelta(seconds=3)
"""Time that a busy node may take from PostgreSQL's death, which ends the streams, to the end of the container."""


def plan_dead_leader(
    observed: Observed, shut_down: Container[str] = (), streams: ReplicaStreams | None = None
) -> Iterator[ReleaseLock]:
    """Yield at most one step.

    ``shut_down`` names the nodes that are known to be off. ``streams`` is given only with ``fastFailover``.
    """
    for lock in observed.known_state.locks:
        holder = lock.holder
        proof = _proof_of_death(observed, lock, shut_down)
        if not proof or not _may_move(observed, lock, streams):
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


def dead_asynchronous_primary(observed: Observed, shut_down: Container[str]) -> str:
    """Return the member whose lock only ``fastFailover`` can release; empty if there is none."""
    locks = (lock for lock in observed.known_state.locks if _fails_over(lock) and _is_asynchronous(lock))
    return next((lock.holder for lock in locks if _proof_of_death(observed, lock, shut_down)), "")


def _proof_of_death(observed: Observed, lock: Lock, shut_down: Container[str]) -> str:
    """Return why the holder is certainly dead; empty if it may be alive."""
    holder = lock.holder
    pod = _pod(observed, holder)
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
    return parse_time(ended.finished_at) if ended is not None else None


def _may_move(observed: Observed, lock: Lock, streams: ReplicaStreams | None) -> bool:
    """True if another member can be promoted now, and loses no more than the manifest accepts."""
    if not _fails_over(lock):
        return False
    if not _is_asynchronous(lock):
        return any(_runs(observed, name) for name in lock.synchronous_standbys or ())
    if streams is None or (primary := streams.published.member(lock.holder)) is None:
        return False
    last_alive = _last_alive(observed, lock)
    return any(
        replica.may_lead and _streamed_until(last_alive, replica, streams) and _has_wal_of(primary, replica, streams)
        for replica in streams.published.members
    )


def _last_alive(observed: Observed, lock: Lock) -> datetime | None:
    """Return until when the holder ran. A node that was shut down reports no end of the container."""
    ended = _end(_pod(observed, lock.holder))
    died = ended - EXIT_DELAY if ended else None
    return max(filter(None, (died, lock.renewed)), default=None)


def _fails_over(lock: Lock) -> bool:
    """True if Patroni answers a released lock with the promotion of a new primary."""
    dynamic = lock.configuration
    return not (isinstance(dynamic, Unknown) or dynamic.get("pause") or dynamic.get("standby_cluster"))


def _is_asynchronous(lock: Lock) -> bool:
    dynamic = lock.configuration
    if isinstance(dynamic, Unknown):
        return False
    return lock.synchronous_standbys is None and not dynamic.get("synchronous_mode")


def _streamed_until(time: datetime | None, replica: Member, streams: ReplicaStreams) -> bool:
    """True if the replica's last report before that time said that it streams."""
    if replica.state == "streaming" or not replica.reports_streaming:
        return True
    ended = streams.ended.get(replica.name)
    return ended is not None and time is not None and ended >= time


def _has_wal_of(primary: Member, replica: Member, streams: ReplicaStreams) -> bool:
    """True if the replica's running server has received all WAL that the primary has published.

    The state ``streaming`` alone can come from a dead container, a hung receiver or the stream of an earlier primary.
    """
    answer = streams.answers.get(replica.name)
    if answer is None or answer.received is None or not primary.is_leader:
        return False
    if isinstance(primary.position, Unknown) or isinstance(primary.timeline, Unknown):
        return False
    return answer.timeline == primary.timeline and answer.received >= primary.position


def _pod(observed: Observed, name: str) -> Pod | None:
    return next((pod for pod in observed.pods if pod.metadata.name == name), None)


def _runs(observed: Observed, name: str) -> bool:
    pod = _pod(observed, name)
    status = pod.container(POSTGRES) if pod is not None else None
    return status is not None and status.state.running is not None
