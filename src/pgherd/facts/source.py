"""Observed state of a standby cluster's source, and of a source's standby clusters."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from pgherd.facts.config_and_storage import SecretObject
from pgherd.facts.key import Key
from pgherd.facts.patroni_state import LeaderPosition
from pgherd.facts.unknown import Unknown
from pgjobs.writer import Position, Record


@dataclass(frozen=True)
class SourceCluster:
    """A source in this Kubernetes; everything is empty for one elsewhere.

    ``name``: of its Service, with the namespace if that is another. ``address``: of the Service. ``secrets``: role →
    Secret with its password, of a source in the same namespace. ``clone_secret``: name of the Secret with which a clone
    reads its source, where the name template does not give it. ``key`` and ``uid``: of its manifest.
    ``running_member``: one of its pods that runs on a reachable node. ``hibernated_at``: its last WAL position, if it
    is hibernated or scaled to zero, or has had no leader since its hibernation. ``is_scaled_to_zero``: only
    ``numberOfInstances`` keeps it stopped. ``is_waking``: it was stopped, and its manifest asks for members again.
    """

    name: str = ""
    address: str = ""
    secrets: Mapping[str, SecretObject] = field(default_factory=dict, repr=False)
    clone_secret: str = ""
    uid: str = ""
    running_member: str = ""
    key: Key = field(default_factory=lambda: Key("", ""))
    hibernated_at: LeaderPosition | None = None
    is_scaled_to_zero: bool = False
    is_waking: bool = False


class Promotion(Enum):
    """How near a standby cluster is to a promotion that its source has not agreed to."""

    HELD = auto()
    """It is not requested, or the standby has recorded a sign of life since the request."""
    POSSIBLE = auto()
    DONE = auto()


@dataclass(frozen=True)
class Follower:
    """A standby cluster of the observed cluster, or a previous one. ``uid`` is that of its manifest.

    ``is_stopping``: its manifest is hibernated, but it still has a member.
    """

    name: str
    uid: str
    promotion: Promotion
    is_stopping: bool = False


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
    """A source that has answered. ``follows``: it streams from the leader of this cluster."""

    position: Position
    accepts_writes: bool = False
    record: Record | None = None
    follows: bool = False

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


Source = SourceServer | Unknown
"""Any other ``Unknown`` means that the source was not asked, or that its silence proves nothing."""
