"""Observed state of a standby cluster's source, and of a source's standby clusters."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.patroni_state import LeaderPosition
from pgherd.facts.run_state import RunState
from pgherd.facts.unknown import Unknown
from pgjobs.writer import Position, Record


@dataclass(frozen=True)
class SourceCluster:
    """A source in this Kubernetes; everything is empty for one elsewhere.

    ``name``: of its Service, with the namespace if that is another. ``address``: of the Service. ``secrets``: role →
    Secret with its password, of a source in the same namespace. ``clone_secret``: name of the Secret with which a clone
    reads its source, where the name template does not give it. ``key`` and ``uid``: of its manifest.
    ``running_member``: one of its pods that runs on a reachable node. ``state``: its run state. ``start_command``:
    what starts it again after a stop. ``stopped_at``: its last WAL position, unless it is running. ``noted_stop``:
    the copy of that position on the standby's manifest, which outlives the source.
    """

    name: str = ""
    address: str = ""
    secrets: Mapping[str, SecretObject] = field(default_factory=dict, repr=False)
    clone_secret: str = ""
    uid: str = ""
    running_member: str = ""
    key: Key = field(default_factory=lambda: Key("", ""))
    state: RunState = RunState.RUNNING
    start_command: str = ""
    stopped_at: LeaderPosition | None = None
    noted_stop: LeaderPosition | None = None

    def without_answer(self, reason: str) -> Alive | Silent:
        """Return what Kubernetes shows about a source that does not answer for this reason."""
        if self.running_member:
            return Alive(f"its pod {self.running_member} runs, but {reason}")
        if self.state is RunState.STARTING:
            return Alive("its manifest starts it again")
        if self.state is RunState.STOPPING:
            return Alive("it has not stopped yet, so a pod may still start")
        if (position := self.stopped_at or self.noted_stop) is None:
            return Silent(reason)
        is_held = self.state is RunState.STOPPED
        return Stopped(reason, end=None if position.lacks_end else position.lsn, is_held=is_held)


class Follower(NamedTuple):
    """A standby cluster of the observed cluster, or a previous one.

    ``is_standby`` is what its Patroni was told, and ``wants_writes`` what its manifest says. ``consent``: its latest
    confirmation that the source is gone. ``is_reviewed``: the user has accepted two writers after its promotion.
    ``has_same_data``: both clusters are known to have the same system identifier.
    """

    key: Key
    record: Record
    has_members: bool = True
    is_standby: bool = True
    wants_writes: bool = False
    consent: str = ""
    is_reviewed: bool = False
    has_same_data: bool = True


class Partner(NamedTuple):
    """The other cluster of a pair, as its Patroni has stored it.

    ``follows``: it is a standby of the observed cluster. ``asks``: it waits for its promotion. ``needed_slot``: the
    slot that a switch has moved from it to the observed cluster. ``slots``: its own permanent slots.
    """

    key: Key
    is_known: bool = True
    follows: bool = False
    asks: bool = False
    needed_slot: str = ""
    slots: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Server:
    """A member's PostgreSQL.

    ``replayed``: the end of its last complete WAL record, once it has replayed all its WAL. ``shows_record``: the other
    cluster can read a record of the right to write there.
    """

    position: Position
    accepts_writes: bool = False
    replayed: int | None = None
    shows_record: bool = True


@dataclass(frozen=True)
class SourceServer:
    """A source that has answered. ``follows``: it streams from the leader of this cluster, through ``slot``."""

    position: Position
    accepts_writes: bool = False
    record: Record | None = None
    follows: bool = False
    slot: str = ""

    @property
    def claims(self) -> bool:
        """True if it claims the right to write."""
        return self.accepts_writes or (self.record is not None and self.record.claims)


@dataclass(frozen=True)
class Alive(Unknown):
    """A source that cannot be asked, but still shows that it runs. ``reason`` is the evidence."""


@dataclass(frozen=True)
class Silent(Unknown):
    """A source with no evidence that it runs.

    ``may_archive`` is true until its archive has been silent for long enough.
    """

    may_archive: bool = False


@dataclass(frozen=True)
class Stopped(Silent):
    """A source that is silent, but not lost: its commits are on its volumes. They end at ``end``; None if unknown."""

    end: int | None = None
    is_held: bool = False
    """True if it still exists without members, so that this operator decides about its start."""


Source = SourceServer | Unknown
"""Any other ``Unknown`` means that the source was not asked, or that its silence proves nothing."""
