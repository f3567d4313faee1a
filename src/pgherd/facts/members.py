"""Cluster state as reported by Patroni: members, leader and configuration.

A ``PatroniCluster`` is one member's response to ``GET /cluster`` and ``GET /config``. It may be stale, so actions that
must not repeat or reach the wrong member name the expected leader as a precondition. For the fields, see Patroni's REST
API documentation and spec instance 2.6.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from pgherd.facts.unknown import Unknown
from pgjobs import diverged, right_to_lead
from pgjobs.diverged import Diverged

Configuration = Mapping[str, Any]
"""Patroni's dynamic configuration, as ``GET /config`` returns it. Never modified in place."""

HEALTHY_STATES = frozenset({"running", "streaming", "in archive recovery"})
"""States of a member whose PostgreSQL is up: a leader says ``running``, a follower says how it gets its WAL."""

STREAMING_SINCE = (3, 0, 4)
"""The first version of Patroni that says how a follower gets its WAL."""

DOWN_STATES = frozenset({"stopped", "start failed", "crashed"})
"""States of a member whose PostgreSQL neither runs nor starts."""


def patroni_major(version: str) -> int:
    """4 for ``4.1.0``; 0 for text that is no version."""
    major = version.partition(".")[0]
    return int(major) if major.isascii() and major.isdigit() else 0


class MemberRole(StrEnum):
    """The role of a member as ``GET /cluster`` spells it."""

    LEADER = "leader"
    STANDBY_LEADER = "standby_leader"
    SYNC_STANDBY = "sync_standby"
    QUORUM_STANDBY = "quorum_standby"
    REPLICA = "replica"
    OTHER = "other"
    """Something that this version of pgherd does not know: never promoted, never taken for the leader."""


@dataclass(frozen=True)
class PendingChange:
    """A parameter that waits for a restart; values as PostgreSQL prints them."""

    parameter: str
    old: str
    new: str


@dataclass(frozen=True)
class Member:
    """One Patroni member. ``lag`` is bytes of WAL not received: 0 for a primary, unknown for a standby leader."""

    name: str
    role: MemberRole
    state: str
    timeline: int | Unknown
    lag: int | Unknown
    host: str = ""
    port: int = 0
    pending_restart: bool = False
    pending_changes: tuple[PendingChange, ...] = ()
    """Reason why a restart is pending; empty where Patroni is too old to say (before 4.0)."""
    tags: Mapping[str, Any] = field(default_factory=dict)
    version: str = ""
    """Patroni version; known only from what a member writes to its pod."""
    position: int | Unknown = field(default_factory=lambda: Unknown("not said"))
    """The last byte of WAL that it has; known only from what a member writes to its pod."""

    @property
    def is_leader(self) -> bool:
        """True for the leader and for the leader of a standby cluster."""
        return self.role in (MemberRole.LEADER, MemberRole.STANDBY_LEADER)

    @property
    def is_synchronous(self) -> bool:
        """True when commits on the leader wait for this member, alone or with others."""
        return self.role in (MemberRole.SYNC_STANDBY, MemberRole.QUORUM_STANDBY)

    @property
    def is_healthy(self) -> bool:
        """True when its PostgreSQL runs with data that belongs to this cluster."""
        return self.state in HEALTHY_STATES and not self.waits_for_copy and not self.is_unproven

    @property
    def is_unproven(self) -> bool:
        """True if its data was replaced, and has not caught up with a leader since. It cannot take over."""
        return bool(self.tags.get(right_to_lead.TAG))

    @property
    def reports_streaming(self) -> bool:
        """False for Patroni before 3.0.4, which says ``running`` of every replica."""
        version = re.match(r"(\d+)\.(\d+)\.(\d+)", self.version)
        return version is None or tuple(map(int, version.groups())) >= STREAMING_SINCE

    @property
    def waits_for_copy(self) -> str:
        """Reason why the member can neither follow the leader nor be reinitialized; otherwise empty.

        Only pgherd's image reports this. Such a member may hold rows that no other member has, and lack theirs.
        """
        return str(self.tags.get("waits_for_copy") or "")

    @property
    def diverged(self) -> tuple[Diverged, ...]:
        """The copies of commits that the member has set aside before a rewind. Only pgherd's image reports them."""
        tag = self.tags.get(diverged.TAG)
        return tuple(filter(None, map(diverged.parse, tag))) if isinstance(tag, list | tuple) else ()

    @property
    def start_failure(self) -> str:
        """PostgreSQL's startup error; empty if it runs. Only pgherd's image reports this."""
        return str(self.tags.get("start_failed") or "")

    @property
    def copying(self) -> str:
        """Source and progress of the member's initial copy; otherwise empty. Only pgherd's image reports this."""
        return "" if self.state in HEALTHY_STATES else str(self.tags.get("copying") or "")

    @property
    def space_needed(self) -> int:
        """MiB that the data volume will hold after the running copy or restore in place; 0 if that is unknown."""
        needed = self.tags.get("space_needed")
        return needed if isinstance(needed, int) else 0

    @property
    def waits_to_recover(self) -> bool:
        """True if :attr:`copying` is the reason why the copy has not begun."""
        return self.copying.startswith("waits to recover: ")

    @property
    def may_lead(self) -> bool:
        """False when its tags forbid Patroni to promote it (spec instance 2.7)."""
        if self.tags.get("nofailover"):
            return False
        priority = self.tags.get("failover_priority")
        return not (isinstance(priority, int) and not isinstance(priority, bool) and priority <= 0)


@dataclass(frozen=True)
class MemberStatus:
    """A member's own status (``GET /patroni``)."""

    name: str
    state: str
    role: str
    """``primary``, ``replica``, ``standby_leader`` or ``uninitialized`` (``master`` of Patroni 3 reads as primary)."""
    timeline: int | Unknown
    server_version: int | Unknown
    """PostgreSQL's ``server_version_num``, for example 170011."""
    scope: str
    pending_restart: bool = False
    pending_changes: tuple[PendingChange, ...] = ()
    paused: bool = False
    started_at: str = ""
    """When the postmaster was started, as Patroni prints it; empty while PostgreSQL is down."""
    position: int | None = None
    """The last byte of WAL that a primary has written, or a replica replayed."""
    received: int | None = None
    """The last byte of WAL that a replica has received."""
    streams: bool = False
    """True if the replica is receiving WAL from the primary."""
    senders: tuple[tuple[str, str], ...] = ()
    """The ``application_name`` and ``state`` of each row of its ``pg_stat_replication``."""
    patroni_version: str = ""
    """Patroni's version, for example 4.1.0."""
    failsafe: bool = False
    """True until ``ttl`` after the primary's last failsafe message. A replica takes no lock in that time."""
    system_identifier: str = ""
    report: right_to_lead.Report | None = None
    """What it holds, once it has lost the race for a free lock. Only pgherd's image reports this."""

    @property
    def is_changing(self) -> bool:
        """True while PostgreSQL stops or starts."""
        return self.state in ("stopping", "restarting", "starting")

    @property
    def is_down(self) -> bool:
        """True unless PostgreSQL runs. Other members learn this only after Patroni's next loop.

        Patroni says ``unknown`` if its query of a running server fails.
        """
        return self.state not in ("running", "unknown")


@dataclass(frozen=True)
class ScheduledSwitchover:
    """A switchover that Patroni will do by itself."""

    at: str
    leader: str
    candidate: str


@dataclass(frozen=True)
class PatroniCluster:
    """The cluster as one member sees it."""

    members: tuple[Member, ...]
    scope: str = ""
    paused: bool = False
    scheduled_switchover: ScheduledSwitchover | None = None
    dynamic: Configuration | Unknown = field(default_factory=lambda: Unknown("not asked for"))

    @property
    def leader(self) -> Member | None:
        """The member that holds the leader lock, if one does."""
        return next((member for member in self.members if member.is_leader), None)

    def member(self, name: str) -> Member | None:
        """The member of that name."""
        return next((member for member in self.members if member.name == name), None)
