"""What Patroni has stored for a cluster. Unlike the members' answers, it exists while no pod runs.

Only :mod:`pgherd.observe.patroni_state` knows which objects and annotations hold it. Steps that change it carry the
:class:`StateObject` that was observed, as their target and precondition.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import StrEnum
from typing import Any

from pgherd.facts.store import IN_CONFIG_MAPS, IN_ENDPOINTS, Store
from pgherd.facts.unknown import Unknown
from pgjobs.values import format_lsn, parse_time

NO_CONFIGURATION = Unknown("Patroni has not written its configuration yet")


class StateKey(StrEnum):
    """The keys of Patroni's store."""

    LEADER = "leader"
    CONFIG = "config"
    SYNC = "sync"
    FAILOVER = "failover"


@dataclass(frozen=True)
class StateObject:
    """A Kubernetes object with one key of the state. ``is_copy``: a member has copied that key from etcd."""

    key: StateKey
    kind: str
    name: str
    uid: str = ""
    resource_version: str = ""
    created: str | None = None
    is_copy: bool = False

    def belongs_to(self, store: Store) -> bool:
        """True if members with this store write the object."""
        return self.kind == store.objects and (self.is_copy or not store.is_etcd)


@dataclass(frozen=True)
class Lock:
    """A leader lock that names a member. It may have expired.

    ``etcd_version``: the version of the original, if this is a copy. ``has_address``: its object also leads the primary
    Service to the holder. ``synchronous_standbys`` is None unless they were recorded for this holder. They and the
    ``configuration`` come from the lock's own store.
    """

    holder: str
    stored_in: StateObject
    renewed: datetime | None = None
    etcd_version: str = ""
    has_address: bool = False
    synchronous_standbys: tuple[str, ...] | None = None
    configuration: Mapping[str, Any] | Unknown = field(default_factory=dict, repr=False)


@dataclass(frozen=True)
class SwitchoverRequest:
    """A switchover away from ``leader`` that Patroni was asked for. ``scheduled`` is None for an immediate one."""

    leader: str
    scheduled: datetime | None = None


@dataclass(frozen=True)
class LeaderPosition:
    """The last WAL position that a leader has published.

    ``is_end``: it has shut down there, so no commit follows. ``lacks_end``: it would have recorded such a shutdown, and
    has not. Neither holds for Spilo or a standby leader.
    """

    lsn: int
    is_end: bool = False
    lacks_end: bool = False

    def __str__(self) -> str:
        return format_lsn(self.lsn)


@dataclass(frozen=True)
class PatroniState:
    """Patroni's state. It is empty for a new cluster, and for Spilo on etcd, which makes no copies.

    ``locks`` has two entries if a previous store has left one behind.
    ``identifier``: the system identifier. It is empty during the bootstrap, and None before.
    ``timelines``: Patroni's history as JSON; empty on the first timeline.
    ``failover_to``: the member that a client has asked Patroni to promote, whichever member leads.
    ``objects``: the objects that exist only to hold the state.
    ``is_complete``: false if one kind of object could not be read, so that there may be more.
    ``position``: None if no leader has published one in the present store.
    ``is_end_archived``: the last primary has shut down, and has then found all its commits in the archive.
    """

    locks: tuple[Lock, ...] = ()
    identifier: str | None = None
    configuration: Mapping[str, Any] | Unknown = field(default=NO_CONFIGURATION, repr=False)
    timelines: str = ""
    switchover: SwitchoverRequest | None = None
    failover_to: str = ""
    objects: tuple[StateObject, ...] = ()
    is_complete: bool = True
    position: LeaderPosition | None = None
    is_end_archived: bool = False

    @property
    def lock_holder(self) -> str:
        """The member that the leader lock names; empty if there is none."""
        return self.locks[0].holder if self.locks else ""

    @property
    def is_initialized(self) -> bool:
        """True if a bootstrap has completed."""
        return bool(self.identifier)

    @property
    def is_copy(self) -> bool:
        """True if the members copy their state from etcd."""
        return any(one.is_copy for one in self.objects if one.key is StateKey.CONFIG)

    @property
    def store(self) -> Store | None:
        """The store in Kubernetes that has the configuration. A copy does not tell how to reach etcd."""
        kinds = {one.kind for one in self.objects if one.key is StateKey.CONFIG and not self.is_copy}
        return next((store for store in (IN_CONFIG_MAPS, IN_ENDPOINTS) if store.objects in kinds), None)

    def without(self, kind: str, name: str) -> PatroniState:
        """Return the state after an object was deleted. The data is known as long as any store has a configuration."""
        objects = tuple(one for one in self.objects if (one.kind, one.name) != (kind, name))
        locks = tuple(lock for lock in self.locks if (lock.stored_in.kind, lock.stored_in.name) != (kind, name))
        if any(one.key is StateKey.CONFIG for one in objects):
            return replace(self, objects=objects, locks=locks)
        return PatroniState(locks, objects=objects, is_complete=self.is_complete)


@dataclass(frozen=True)
class TimelineChange:
    """The start of a new ``timeline``.

    Old Patroni versions do not record ``at`` and ``leader``. Both are also missing for timelines that a clone inherited
    from its source.
    """

    timeline: int
    at: datetime | None = None
    leader: str = ""


def read_changes(text: str) -> tuple[TimelineChange, ...]:
    """Parse :attr:`PatroniState.timelines`, oldest first. Invalid text gives no changes."""
    try:
        return tuple(_change(*row) for row in json.loads(text))
    except (ValueError, TypeError):
        return ()


def _change(timeline: int, _position: int, _reason: str, at: str = "", leader: str = "") -> TimelineChange:
    return TimelineChange(timeline + 1, parse_time(at), leader)
