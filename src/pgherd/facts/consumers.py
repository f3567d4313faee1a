"""The consumers of a cluster's WAL: standby clusters, subscribers and other programs that stream from its members.

While a cluster stops, they are recorded on the claim of member 0 (:mod:`pgherd.plan.volumes.consumers`).
"""

from __future__ import annotations

import re
from collections import Counter

import msgspec

from pgherd.facts.instances import Instance
from pgherd.facts.observed import Observed
from pgjobs.keys import WAL_CONSUMERS

_TEMPORARY = ("pgherd", "pg_basebackup")
"""Beginnings of the names of streams that end with a copy or a job."""


class Consumers(msgspec.Struct, frozen=True):
    """The ``names`` that have streamed since the stop was requested.

    ``missing``: those that do not stream from the last member. ``waits_since``: when it began to wait, as a Unix time.
    """

    names: frozenset[str] = frozenset()
    missing: frozenset[str] = frozenset()
    waits_since: int | None = None


def recorded_consumers(observed: Observed) -> Consumers:
    claim = observed.volumes.retained.get(0)
    text = claim.metadata.annotations.get(WAL_CONSUMERS, "") if claim is not None else ""
    try:
        return msgspec.json.decode(text, type=Consumers)
    except msgspec.DecodeError:
        return Consumers()


def consumers_of(observed: Observed, sender: Instance, *states: str) -> frozenset[str]:
    """Return the consumers whose stream from a member is in one of the ``states`` of ``pg_stat_replication``.

    A name loses its ordinal, because a standby cluster may return with another leader.
    """
    streams = sender.status.senders if sender.status is not None else ()
    connected = Counter(name for name, state in streams if state in states and not name.startswith(_TEMPORARY))
    members = Counter(one.name for one in observed.instances if one.name != sender.name)
    return frozenset(re.sub(r"-[0-9]+$", "", name) for name in connected - members)
