"""Identifies a time without a leader, and reports a member that waits for data in it (:mod:`pgjobs.right_to_lead`)."""

from __future__ import annotations

from dataclasses import asdict

from patroni.dcs import Cluster

from pgherd_instance.dcs.client import Dcs
from pgjobs.keys import ELECTION_REPORT
from pgjobs.right_to_lead import Report


def vacancy_of(cluster: Cluster) -> str:
    """Return a text that is the same for all members until one has led; empty while there is a leader.

    Kubernetes keeps a free lock, so its version is enough. etcd deletes it. There, a new leader writes the synchronous
    state before its promotion, and its timeline and position in its next cycle.
    """
    if not cluster.is_unlocked():
        return ""
    lock = cluster.leader.version if cluster.leader else None
    return "/".join(
        map(str, (cluster.initialize, lock, cluster.sync.version, cluster.timeline, cluster.status.last_lsn))
    )


class LackOfData:
    """Tells the operator that this member has none of the cluster's data, while no Patroni runs that could answer.

    A report that cannot be withdrawn does no harm: data arrives only from the archive or in another vacancy.
    """

    def __init__(self, dcs: Dcs) -> None:
        self._dcs = dcs
        self._reported = ""

    def report(self, cluster: Cluster) -> None:
        vacancy = vacancy_of(cluster)
        if vacancy not in ("", self._reported) and self._dcs.annotate(ELECTION_REPORT, asdict(Report(vacancy))):
            self._reported = vacancy

    def __enter__(self) -> LackOfData:
        return self

    def __exit__(self, *_: object) -> None:
        if self._reported:
            self._dcs.annotate(ELECTION_REPORT, None)
