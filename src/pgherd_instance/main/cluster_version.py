"""The major version of the data that a new member will copy.

Invariant: a member without data never starts with other programs than its cluster's data need. ``PGVERSION`` cannot say
it: it may have been raised, and waits for an upgrade. The store does not know it either. Who knows it are the other
members: Patroni's REST API tells ``server_version`` of a server that runs.

* There is no cluster yet (the key ``initialize`` has no system identifier): this member may be the one that makes it,
  or the one that does is of the same pods. ``PGVERSION`` counts.
* The cluster has data: its leader is asked, then the others. While nobody answers there is nothing to copy from, so we
  wait, and the log says for what.

Runs in the entry point, in the environment that Patroni will have, and only when the data folder is empty.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable, Mapping
from typing import Any

from patroni.dcs import Cluster, Member, get_dcs
from patroni.exceptions import DCSError, PatroniFatalException
from patroni.request import PatroniRequest

from pgherd_instance import signals

logger = logging.getLogger(__name__)

PAUSE = 1.0
ANSWER = 3.0
TIMES = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}


def data_version(configuration: Mapping[str, Any]) -> str | None:
    """The major version, '' when there is no cluster yet or no store, None when this process was asked to end
    meanwhile.

    ``configuration``: Patroni's, as far as it names the store, this member and the REST API.
    """
    try:
        store = get_dcs({**TIMES, **configuration})
    except PatroniFatalException:
        return ""
    request = PatroniRequest(dict(configuration), insecure=True)
    waits = False
    while True:
        try:
            cluster = store.get_cluster()
        except DCSError:
            cluster = None
        if cluster is not None:
            if not (cluster.initialize or "").isdigit():
                return ""
            for member in _members(cluster, str(configuration["name"])):
                if version := _server_version(request, member):
                    return version
        if not waits:
            problem = "the store does not answer" if cluster is None else "none of its members runs"
            logger.warning("waiting for the version of the cluster's data, which this member will copy: %s", problem)
        waits = True
        if signals.wait(PAUSE) in signals.STOP:
            return None


def _members(cluster: Cluster, own_name: str) -> Iterable[Member]:
    """The leader first: during an upgrade it is the one to copy."""
    leader = cluster.leader.name if cluster.leader else None
    others = [member for member in cluster.members if member.name != own_name and member.api_url]
    return sorted(others, key=lambda member: member.name != leader)


def _server_version(request: PatroniRequest, member: Member) -> str:
    """'' while its server does not run, or nobody answers."""
    try:
        answer = json.loads(request(member, "GET", "patroni", timeout=ANSWER, retries=0).data)
        return str(int(answer["server_version"]) // 10000)
    except Exception:  # whatever urllib3 and the answer may bring; the next member is asked
        return ""
