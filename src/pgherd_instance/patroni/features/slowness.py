"""Adds the tag ``slow``, by which the operator learns of incidents (:mod:`pgherd_instance.sampler.files`).

It also tells the sampler the number of members and the leader's address.
"""

from __future__ import annotations

import time
from typing import Any

from patroni.ha import Ha

from pgherd_instance.postgres import connection
from pgherd_instance.sampler import files


def install() -> None:
    """Patch Patroni before it starts."""
    if not files.is_enabled("SAMPLER"):
        return
    tags, started = Ha.get_effective_tags, time.time()
    directory = files.recent_directory(connection.patroni_file())

    def with_slowness(self: Any) -> dict[str, Any]:
        if (cluster := self.cluster) and cluster.members:
            files.write_cluster(directory, described(cluster, self.state_handler.name))
        tag = files.read_tag(directory, since=started)
        return {**tags(self), **({files.TAG: tag} if tag else {})}

    Ha.get_effective_tags = with_slowness


def described(cluster: Any, own_name: str) -> files.Cluster:
    """Convert Patroni's cluster."""
    leader = cluster.leader
    keywords = leader.conn_kwargs() if leader and leader.name != own_name and leader.conn_url else {}
    address = {name: str(keywords[name]) for name in ("host", "port") if keywords.get(name)}
    return files.Cluster(len(cluster.members), address if len(address) == 2 else None)
