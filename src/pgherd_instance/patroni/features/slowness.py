"""Adds the tag ``slow``, by which the operator learns of incidents (:mod:`pgherd_instance.sampler.files`).

The tag ``usage`` has the size and the load (:mod:`pgherd_instance.sampler.usage`). This module also tells the sampler
what Patroni knows about the cluster.
"""

from __future__ import annotations

import time
from typing import Any

from patroni import global_config
from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.sampler import files, usage
from pgherd_instance.system import supervision
from pgjobs import replication

_STARTED = time.time()


def tags(ha: Any) -> dict[str, Any]:
    if not files.is_enabled("SAMPLER"):
        return {}
    directory = files.recent_directory(supervision.patroni_file())
    if (cluster := ha.cluster) and cluster.members:
        files.write_cluster(directory, described(cluster, ha.state_handler.name))
    return {files.TAG: files.read_tag(directory, since=_STARTED), usage.TAG: usage.read_tag(directory)}


class ReplicationTag:
    """Publishes the sampler's report on the replication, unless it is about an earlier run of the server."""

    def __init__(self) -> None:
        self._last_down = _STARTED

    def tags(self, ha: Any) -> dict[str, Any]:
        if not files.is_enabled("SAMPLER"):
            return {}
        if ha.state_handler.state != PostgresqlState.RUNNING:
            self._last_down = time.time()
        directory = files.recent_directory(supervision.patroni_file())
        return {replication.TAG: files.read_replication(directory, since=self._last_down)}


REPLICATION = ReplicationTag()


def described(cluster: Any, own_name: str) -> files.Cluster:
    """Convert Patroni's cluster."""
    leader = cluster.leader
    keywords = leader.conn_kwargs() if leader and leader.name != own_name and leader.conn_url else {}
    address = {name: str(keywords[name]) for name in ("host", "port") if keywords.get(name)}
    leads, config = bool(leader and leader.name == own_name), global_config.from_cluster(cluster)
    standby = config.get_standby_cluster_config() if leads and config.is_standby_cluster else {}
    return files.Cluster(
        members=len(cluster.members),
        leader=address if len(address) == 2 else None,
        leads=leads,
        synchronous=min(config.synchronous_node_count, len(cluster.members) - 1) if config.is_synchronous_mode else 0,
        follows_archive=bool(standby.get("restore_command")),
        is_delayed=bool(standby.get("recovery_min_apply_delay")),
    )
