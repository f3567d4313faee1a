"""The results of commands that create or change manifests."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from pgherd.client.objects import Object
from pgherd.client.results.plans import ClusterPlan
from pgherd.client.views.rollouts import Rollout


class Outcome(StrEnum):
    CREATED = "Created"
    CHANGED = "Changed"
    UNCHANGED = "Unchanged"
    SKIPPED = "Skipped"


@dataclass(frozen=True)
class ObjectChange:
    """The change of one object. With ``dry_run``, it was not saved."""

    namespace: str
    name: str
    outcome: Outcome
    """Skipped means that the command has failed before it changed this object."""
    kind: str = "postgresql"
    dry_run: bool = False
    differences: tuple[str, ...] = ()
    """The changed fields, without secrets."""
    plan: ClusterPlan | None = None
    """The forecast, if the command has made one."""
    rollout: Rollout | None = None
    """The state at the end of the wait. None if the command has not waited."""
    patch: Object = field(default_factory=dict, repr=False)
    """The merge patch that a wait expects to stay in the manifest."""

    @property
    def subject(self) -> str:
        return f"{self.namespace}/{self.name}"


@dataclass(frozen=True, kw_only=True)
class Creation(ObjectChange):
    """A new cluster, with the ``manifest`` to keep in Git."""

    manifest: Object
