"""Finds the major version of the data that a new member will copy.

Invariant: a member without data starts with the binaries that match the cluster's data. ``PGVERSION`` may already name
the target of a pending upgrade, and the DCS does not record the version. So the member reads ``server_version`` from
the REST API of the other members.

* If the key ``initialize`` has no system identifier, there is no cluster yet. It will be created from the same pod
  template, so ``PGVERSION`` applies.
* Otherwise the leader is asked first, then the others. If none answers, there is nothing to copy, so the member logs
  this and waits.

Runs in the entry point, with Patroni's environment, and only if the data directory is empty.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable, Mapping
from typing import Any

from patroni.dcs import Cluster, Member
from patroni.exceptions import PatroniFatalException
from patroni.request import PatroniRequest

from pgherd_instance.dcs.client import Dcs, wait

logger = logging.getLogger(__name__)

ANSWER = 3.0


def data_version(configuration: Mapping[str, Any]) -> str:
    """Return the major version, or '' if there is no cluster or no DCS. Exits the process on a stop signal.

    ``configuration`` is the part of Patroni's configuration with the DCS, the member name and the REST API.
    """
    dcs = Dcs(configuration, reports=True)
    request = PatroniRequest(dict(configuration), insecure=True)
    waits = False
    while True:
        try:
            cluster = dcs.read()
        except PatroniFatalException:
            return ""
        if not (cluster.initialize or "").isdigit():
            return ""
        for member in _members(cluster, dcs.name):
            if version := _server_version(request, member):
                return version
        if not waits:
            logger.warning("waiting for the version of the data that this member will copy: no member is running")
        waits = True
        wait()


def _members(cluster: Cluster, own_name: str) -> Iterable[Member]:
    """Return the other members, leader first: during an upgrade its version is the one to copy."""
    leader = cluster.leader.name if cluster.leader else None
    others = [member for member in cluster.members if member.name != own_name and member.api_url]
    return sorted(others, key=lambda member: member.name != leader)


def _server_version(request: PatroniRequest, member: Member) -> str:
    """Return the member's major version, or '' if it is unreachable or its server is down."""
    try:
        answer = json.loads(request(member, "GET", "patroni", timeout=ANSWER, retries=0).data)
        return str(int(answer["server_version"]) // 10000)
    except Exception:  # after any network or parsing error, try the next member
        return ""
