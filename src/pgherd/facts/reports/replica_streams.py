"""What is known about the replication from a primary that can no longer be asked."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from pgherd.facts.members import MemberStatus, PatroniCluster


@dataclass(frozen=True)
class ReplicaStreams:
    """Evidence about the members, by name."""

    published: PatroniCluster
    """The last state that each member wrote to its pod. It is up to ``loop_wait`` old, or its author is dead."""
    ended: Mapping[str, datetime] = field(default_factory=dict)
    """When a running replica reported that it no longer streams, by the operator's clock."""
    answers: Mapping[str, MemberStatus] = field(default_factory=dict)
    """The present state of the replicas."""
