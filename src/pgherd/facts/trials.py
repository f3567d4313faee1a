"""What a running server has said about the manifest's new parameters and access rules."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pgherd.errors import Fault


@dataclass(frozen=True)
class TrialResults:
    parameters: Mapping[str, str] = field(default_factory=dict)
    """Name → why the server would not start with the new value."""
    rules: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Line → why the server cannot load it."""
    clients: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Role of the replicas, the pooler or the operator → the addresses from which the server sees it connect."""
    untried: Mapping[str, str] = field(default_factory=dict)
    """Field → why its change could not be tried."""
    has_failed: bool = False
    """True if the operator has asked a healthy member, and the trial did not run."""
    needed: Mapping[str, Fault] = field(default_factory=dict)
    """Name → why slots or prepared transactions keep the parameter from being lowered."""


NO_RESULTS = TrialResults()
