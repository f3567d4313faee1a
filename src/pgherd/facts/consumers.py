"""The consumers of a cluster's WAL: standby clusters, subscribers and other programs that stream from its leader.

While a cluster stops, they are recorded on the claim of member 0 (:mod:`pgherd.plan.stopping.consumers`).
"""

from __future__ import annotations

import re
from collections import Counter

import msgspec

from pgherd.facts.observed import Observed
from pgjobs.keys import WAL_CONSUMERS

_TEMPORARY = ("pgherd", "pg_basebackup", "Patroni")
"""Beginnings of the names of connections that end with a copy, a job or a question."""
_VARYING = re.compile(r"^standby:|-[0-9]+$")
"""A standby cluster may return with another leader, and with or without its prefix."""


class Consumers(msgspec.Struct, frozen=True):
    """The ``names`` that have streamed since the stop was requested, and the Unix time at which the wait began."""

    names: frozenset[str] = frozenset()
    waits_since: int | None = None


def recorded_consumers(observed: Observed) -> Consumers:
    claim = observed.volumes.retained.get(0)
    text = claim.metadata.annotations.get(WAL_CONSUMERS, "") if claim is not None else ""
    try:
        return msgspec.json.decode(text, type=Consumers)
    except msgspec.DecodeError:
        return Consumers()


def connected_consumers(observed: Observed, *states: str) -> frozenset[str]:
    """Return the consumers whose stream from the leader is in one of the ``states`` of ``pg_stat_replication``."""
    leader = observed.leader
    streams = leader.status.senders if leader is not None and leader.status is not None else ()
    connected = Counter(name for name, state in streams if state in states and not name.startswith(_TEMPORARY))
    replicas = Counter(one.name for one in observed.instances if not one.is_leader)
    return frozenset(_VARYING.sub("", name) for name in connected - replicas)
