"""Adds the answers of a cluster's servers and of its source to a planned world."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.members import MemberRole
from pgherd.facts.source import Server, Source
from pgherd.plan.cluster import Cluster
from pgjobs.keys import SOURCE_IS_GONE
from pgjobs.writer import Position

OWN = "7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11"
"""The UID of the manifest in each world."""
HERE = Position(7, 1, 1 << 30)
CONFIRMED = {"annotations": {SOURCE_IS_GONE: "now"}}


def answering(cluster: Cluster, source: Source) -> Cluster:
    """Return the cluster with this source, and with all members at :data:`HERE`."""
    servers = {
        one.name: Server(HERE, one.member.role is MemberRole.LEADER, HERE.lsn)
        for one in cluster.observed.instances
        if one.member is not None
    }
    return replace(cluster, observed=replace(cluster.observed, source=source, servers=servers))
