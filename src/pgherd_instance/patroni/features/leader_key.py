"""On a clean shutdown, the primary releases the leader key only if a replica has all commits.

Patroni always releases it, and a replica that is up to ``maximum_lag_on_failover`` behind takes over. If that replica
was new or disconnected, commits are lost, although the primary's data is intact and its pod usually returns within
seconds. So the key is kept and the restarted pod remains the leader. If it does not return, another member takes over
after the ``ttl``, as after a crash.

With synchronous replication, only members that have every acknowledged commit can be promoted, so the key is released
at once. The same holds for a standby cluster, whose source has all commits.

During a rollback, the key is also released at once, and the WAL position is cleared. It belongs to the abandoned data,
and would make the member with the kept data look like a lagging replica forever. That member clears it too, but a
leader that notices the rollback late publishes it again.
"""

from __future__ import annotations

import logging
from typing import Any

import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works
from patroni.ha import Ha

from pgherd_instance.dcs.client import forget_position
from pgherd_instance.dcs.writes import writes_of
from pgherd_instance.patroni.features.upgrades import has_other_data

logger = logging.getLogger(__name__)


def install() -> None:
    """Patch Patroni before it starts."""
    shutdown = Ha.shutdown

    def keeping_the_key(self: Any) -> None:
        release = self.dcs.delete_leader

        def release_if_received(leader: Any, last_lsn: int | None = None) -> bool:
            if failover_is_lossless(self, last_lsn):
                return bool(release(leader, last_lsn))
            logger.warning(
                "no replica has received everything: keeping the leader key for a restart, until the ttl expires"
            )
            return False

        def release_without_position(leader: Any, _last_lsn: int | None = None) -> bool:
            forget_position(writes_of(self.dcs, self.patroni.config))
            return bool(release(leader))

        if has_other_data(self):
            self.dcs.delete_leader = release_without_position
            self.dcs.write_leader_optime = lambda _last_lsn: None
        else:
            self.dcs.delete_leader = release_if_received
        shutdown(self)

    Ha.shutdown = keeping_the_key


def failover_is_lossless(ha: Any, last_lsn: int | None) -> bool:
    """Return True if a failover loses no commit. ``last_lsn`` is the end of the WAL, or None if unknown."""
    if ha.is_synchronous_mode() or ha.is_standby_cluster():
        return True
    if all(member.name == ha.state_handler.name for member in ha.cluster.members):
        return not writes_of(ha.dcs, ha.patroni.config).has_unlisted_members(ha.cluster)
    return last_lsn is not None and bool(ha.is_failover_possible(cluster_lsn=last_lsn))
