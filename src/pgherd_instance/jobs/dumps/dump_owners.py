"""Keeps clusters that dump to one path apart.

The operator puts the cluster's uid into the path, but a variable can remove it. Two namespaces with one cluster name
then share the path. Dumps are independent of each other, so both clusters may write: each manifest records its cluster,
and a job expires and restores only its own dumps.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from pgarchive.errors import AlreadyStored
from pgarchive.ownership.record import Cluster
from pgarchive.store import Store
from pgherd_instance.config.wal_environment import uid_in
from pgherd_instance.jobs.dumps import dump_store
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

ABANDONED_AFTER = 32 * 86400
"""Seconds without a new dump of unknown owner after which no job is assumed to write such dumps."""


def cluster_of(environment: Mapping[str, str]) -> Cluster:
    """Return the job's cluster. It has a uid only if the path has one."""
    uid = uid_in(environment.get("LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX", ""))
    return Cluster(environment["POD_NAMESPACE"], environment["SCOPE"], uid)


@dataclass(frozen=True)
class Dumps:
    """The timestamps of the dumps in a path, oldest first. Older images record no cluster: those are ``unknown``."""

    own: tuple[int, ...]
    unknown: tuple[int, ...]
    foreign: Mapping[int, Cluster]

    @classmethod
    def read(cls, store: Store, cluster: Cluster) -> Dumps:
        """Raises Unavailable."""
        owners = {timestamp: _owner(store, timestamp) for timestamp in dump_store.timestamps(store)}
        foreign = {timestamp: owner for timestamp, owner in owners.items() if owner not in (None, cluster) and owner}
        is_alone = bool(cluster.uid) and not foreign
        own = tuple(timestamp for timestamp, owner in owners.items() if is_alone or owner == cluster)
        if foreign:
            others = ", ".join(sorted({str(owner) for owner in foreign.values()}))
            logger.warning("%s also has dumps of %s; keep the uid in the path to separate them", store, others)
        return cls(own, tuple(sorted(owners.keys() - {*own, *foreign})), foreign)

    def outdated(self, retention: str) -> list[int]:
        """Return the dumps that this cluster may delete."""
        is_abandoned = not self.foreign and all(timestamp < time.time() - ABANDONED_AFTER for timestamp in self.unknown)
        return dump_store.outdated(retention, (*self.own, *(self.unknown if is_abandoned else ())))

    def latest(self) -> int | None:
        """Return this cluster's newest dump, or None in an empty path. Raises InstanceError if all are foreign."""
        if self.foreign and not self.own:
            dumps = [
                f"{timestamp} ({self.foreign.get(timestamp, 'unknown')})"
                for timestamp in (*self.unknown, *self.foreign)
            ]
            raise InstanceError(f"no dump is known to be this cluster's. To fix: name one of {', '.join(dumps)}")
        return max(self.own or self.unknown, default=None)


def _owner(store: Store, timestamp: int) -> Cluster | None:
    try:
        recorded = dump_store.read_manifest(store, timestamp)["cluster"]
        return Cluster(recorded["namespace"], recorded["name"])
    except (ValueError, KeyError, TypeError):
        return None


@contextlib.contextmanager
def reserved(store: Store, cluster: Cluster, timestamp: int) -> Iterator[int]:
    """Yield the first second from ``timestamp`` on that no other job uses. Jobs with one schedule start together."""
    if cluster.uid:
        yield timestamp
        return
    while not _reserve(store, cluster, timestamp):
        timestamp += 1
    yield timestamp
    # After a failure, it is deleted with the other leftovers.
    store.delete([_reservation(timestamp)])


def _reserve(store: Store, cluster: Cluster, timestamp: int) -> bool:
    try:
        store.create(_reservation(timestamp), [str(cluster).encode()])
    except AlreadyStored:
        return False
    return timestamp not in dump_store.timestamps(store)


def _reservation(timestamp: int) -> str:
    return f"{timestamp}/reserved"
