"""On a clean shutdown, the primary releases the leader key only if a replica has all commits.

Patroni always releases it, and a replica that is up to ``maximum_lag_on_failover`` behind takes over. If that replica
was new or disconnected, commits are lost, although the primary's data is intact and its pod usually returns within
seconds. So the key is kept and the restarted pod remains the leader. If it does not return, another member takes over
after the ``ttl``, as after a crash.

With synchronous replication, only members that have every acknowledged commit can be promoted, so the key is released
at once. The same holds for a standby cluster, whose source has all commits.

During a rollback, the key is also released at once, and the WAL position is cleared. It belongs to the abandoned data,
and would make the member with the previous data look like a lagging replica forever. That member clears it too, but a
leader that notices the rollback late publishes it again.

Patroni publishes its WAL position in each cycle, and once more after a clean shutdown. Only that last one includes all
commits, so it also goes into an annotation of its own. Until then that annotation says that the end is unknown, which
tells a crash from an image that never records it.
"""

from __future__ import annotations

import logging
from typing import Any, NamedTuple

from patroni import global_config

from pgherd_instance.dcs.client import clear_position
from pgherd_instance.dcs.writes import writes_of
from pgherd_instance.patroni.features.upgrades import has_other_data
from pgherd_instance.system.patching import Original, add, wrap
from pgjobs.keys import UNKNOWN_WAL_END, WAL_END

logger = logging.getLogger(__name__)


class Shutdown(NamedTuple):
    """The state of a Patroni that is stopping."""

    ha: Any
    is_rollback: bool


def install() -> None:
    add("patroni.dcs.AbstractDCS.own_shutdown", None)
    add("patroni.dcs.AbstractDCS.wal_end", None)  # for the copies of etcd
    for dcs in ("patroni.dcs.AbstractDCS", "patroni.dcs.kubernetes.Kubernetes"):
        wrap(f"{dcs}.delete_leader", _release_if_lossless)
        wrap(f"{dcs}.write_leader_optime", _write_position)
    wrap("patroni.dcs.kubernetes.Kubernetes._patch_or_create", _mark_last_position)


def note_shutdown(shutdown: Original, ha: Any) -> None:
    ha.dcs.own_shutdown = Shutdown(ha, has_other_data(ha))
    shutdown(ha)


def _release_if_lossless(release: Original, dcs: Any, leader: Any, last_lsn: int | None = None) -> Any:
    shutdown = dcs.own_shutdown
    if shutdown and shutdown.is_rollback:
        clear_position(writes_of(dcs, shutdown.ha.patroni.config))
        return release(dcs, leader)
    if shutdown:
        dcs.wal_end = last_lsn
    if not shutdown or failover_is_lossless(shutdown.ha, last_lsn):
        return release(dcs, leader, last_lsn)
    logger.warning("no replica has received everything: keeping the leader key for a restart, until the ttl expires")
    if last_lsn:
        # If the pod does not return, the replicas compare their lag with this position.
        dcs.write_leader_optime(last_lsn)
    return False


def _write_position(write: Original, dcs: Any, last_lsn: int) -> None:
    if not (dcs.own_shutdown and dcs.own_shutdown.is_rollback):
        write(dcs, last_lsn)


def _mark_last_position(
    write: Original, dcs: Any, name: str, annotations: dict[str, Any], *arguments: Any, **options: Any
) -> Any:
    # During a shutdown, a cancelled task may still renew the lock, with a position from before.
    if "renewTime" in annotations:
        annotations = {**annotations, WAL_END: wal_end_while_leading()}
    elif dcs.own_shutdown and "optime" in annotations:
        annotations = {**annotations, WAL_END: annotations["optime"]}
    return write(dcs, name, annotations, *arguments, **options)


def wal_end_while_leading() -> str | None:
    """Return a running leader's annotation. A standby leader has none, because it has no commits of its own."""
    return None if global_config.is_standby_cluster else UNKNOWN_WAL_END


def failover_is_lossless(ha: Any, last_lsn: int | None) -> bool:
    """Return True if a failover loses no commit. ``last_lsn`` is the end of the WAL, or None if unknown."""
    if ha.is_synchronous_mode() or ha.is_standby_cluster():
        return True
    if all(member.name == ha.state_handler.name for member in ha.cluster.members):
        return not writes_of(ha.dcs, ha.patroni.config).has_unlisted_members(ha.cluster)
    return last_lsn is not None and bool(ha.is_failover_possible(cluster_lsn=last_lsn))
