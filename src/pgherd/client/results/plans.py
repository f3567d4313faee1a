"""The results of ``pgherd plan``. Commands that change a manifest show the same :class:`ClusterPlan`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from pgherd.client.manifests.drift import Drift
from pgherd.plan.configuration_change import Consequence
from pgherd.plan.steps import Impact


@dataclass(frozen=True)
class PlannedStep:
    """One step of the operator, with its estimated ``seconds``."""

    number: int
    group: int
    """The number of the first step that is like this one."""
    pass_: int
    """The operator's pass. At most one step of a pass affects clients."""
    step: str
    subject: str
    impact: Impact
    reason: str
    seconds: float
    begins: datetime | None
    """The opening of the maintenance window that it waits for."""
    waits_for: tuple[str, ...]
    changes: tuple[str, ...]
    """The fields that it changes. They are known only in the first pass."""


@dataclass(frozen=True)
class HeldBack:
    """A change that the operator does not make, and the cause."""

    what: str
    because: str


@dataclass(frozen=True)
class Totals:
    """The effect of all steps together. Durations are estimates in seconds."""

    headline: str
    """The effect on writes, other clients and the data, in a few sentences. The console shows the same text."""
    impacts: Mapping[str, int]
    """The number of steps with each effect on clients."""
    seconds: float
    write_pause: float
    revocations: int
    """The number of steps that revoke privileges, including the right to log in."""


@dataclass(frozen=True)
class ClusterPlan(Totals):
    """All steps that the operator would take for a ``cluster``, named as NAMESPACE/NAME."""

    cluster: str
    configuration: str
    """The source of the operator's settings."""
    intent: tuple[str, ...]
    ends_deletion_protection: bool
    steps: tuple[PlannedStep, ...]
    has_tenants: bool
    dangerous: tuple[str, ...]
    """The paths of dangerous parameters."""
    notes: tuple[str, ...]
    at_once: Totals | None
    """The effect of ``--now``, if a step waits for a maintenance window."""
    held_back: tuple[HeldBack, ...]
    waits_for: tuple[str, ...]
    refused: bool
    """True if the operator rejects the manifest."""
    faults: tuple[str, ...]
    notices: tuple[str, ...]
    """Warnings about the manifest."""
    held_parameters: Mapping[str, str]
    """The cause for each path of a parameter that is not applied."""
    not_tried: tuple[str, ...]
    not_seen: tuple[str, ...]
    drift: tuple[Drift, ...] = ()
    """Live fields that differ from the file. Only ``plan -f`` looks for them."""

    @property
    def is_held_back(self) -> bool:
        """True if the cluster needs a change, but the operator can take no step."""
        return bool(self.held_back) and not self.steps


@dataclass(frozen=True)
class PlannedDeletion:
    """The effect of a prune. No person confirms it, so the operator may keep the objects in ``may_delete``."""

    deletes: tuple[str, ...]
    may_delete: tuple[str, ...]
    held_back: tuple[HeldBack, ...]


@dataclass
class FilePlan:
    """One cluster of ``plan -f``. It has a ``plan`` if it is in the files, and else a ``deletion`` with ``--prune``."""

    cluster: str
    in_files: bool
    plan: ClusterPlan | None = None
    deletion: PlannedDeletion | None = None
    error: str = ""


@dataclass
class FleetPlan:
    """One cluster of ``plan -A`` or ``plan -l``."""

    cluster: str
    plan: ClusterPlan | None = None
    image: tuple[str, ...] = ()
    """What the cluster needs of a new image."""
    error: str = ""


@dataclass(frozen=True)
class OptionChange:
    """The values of one option. Credentials are hidden."""

    from_: Any
    to: Any
    needs_restart_of_the_operator: bool


@dataclass(frozen=True)
class ConfigurationStep:
    """One step of the operator."""

    step: str
    impact: Impact
    reason: str


@dataclass(frozen=True)
class ConfigurationPlan:
    """The result of ``plan --config``. ``from_`` and ``to`` are the sources of the two configurations."""

    from_: str
    to: str
    options: Mapping[str, OptionChange]
    clusters: Mapping[str, Consequence]
    clusters_at_a_time: int
    """0 means no limit."""
    not_seen: tuple[str, ...]
    steps: tuple[ConfigurationStep, ...]
    """Empty unless one running cluster is named."""
