"""What a running server has said about the manifest's new parameters and access rules."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum, auto

from pgherd.errors import Fault

PATIENCE = timedelta(minutes=3)
"""Time for which a change waits for a check that cannot run."""


class ObstacleKind(Enum):
    TRANSIENT = auto()
    """A timeout, a refused login, a member that does not answer, or any other error."""
    LASTING = auto()
    """A permission is missing, or all replicas are known to be down."""
    NOT_ASKED = auto()
    """All members are known to be down, or a preview leaves the trial to the operator."""


@dataclass(frozen=True)
class Obstacle:
    """The reason why a trial has no result. ``seen_at`` is the Unix time of the pass."""

    kind: ObstacleKind
    reason: str
    seen_at: int = 0


@dataclass(frozen=True)
class TrialResults:
    parameters: Mapping[str, str] = field(default_factory=dict)
    """Name → why the server would not start with the new value."""
    rules: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Line → why the server cannot load it."""
    clients: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Role of the replicas, the pooler or the operator → the addresses from which the server sees it connect."""
    sessions: Mapping[str, str] = field(default_factory=dict)
    """Name → how clients would fail with the new value."""
    warnings: Mapping[str, str] = field(default_factory=dict)
    """Name → how PostgreSQL or Patroni would change or ignore the new value."""
    untried: Mapping[str, Obstacle] = field(default_factory=dict)
    """Path of a parameter, or of the rules → why its change could not be tried."""
    needed: Mapping[str, Fault] = field(default_factory=dict)
    """Name → why slots or prepared transactions keep the parameter from being lowered."""


NO_RESULTS = TrialResults()
