"""The input of a cluster's status: this pass, and what the stored status has recorded."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pgherd.api.conditions import ClusterStatus, ConditionType
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.facts.objects.postgresql import ROLLED_OUT
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import members_loading
from pgherd.facts.verdicts import Verdicts
from pgherd.plan.plan import Plan
from pgherd.plan.steps import Step

NOT_CREATED = ("", ClusterStatus.CREATING, ClusterStatus.CREATE_FAILED, ClusterStatus.INVALID)


@dataclass(frozen=True)
class StatusFacts:
    """Input of :func:`pgherd.plan.status.derive.derive_status`.

    ``failures`` are error messages. ``advice`` warns about surprising behavior. ``previous`` is the stored status.
    ``desired`` is the number of members, or None if the manifest is unusable or no longer relevant.
    """

    observed: Observed
    plan: Plan
    desired: int | None
    failures: Sequence[str] = ()
    previous: Mapping[str, Any] = field(default_factory=dict)
    advice: Sequence[FieldWarning] = ()
    context: Context | None = field(default=None, repr=False)
    failed_steps: Sequence[tuple[Step, str]] = ()
    """Those of the ``failures`` that are a step's own error, each with its step."""

    @property
    def verdicts(self) -> Verdicts:
        return self.context.verdicts if self.context is not None else Verdicts()

    @property
    def stored_status(self) -> str:
        return str(self.previous.get("PostgresClusterStatus", ""))

    @property
    def created(self) -> bool:
        """True if the creation of the cluster has completed."""
        return self.stored_status not in NOT_CREATED

    @property
    def generation(self) -> int:
        resource = self.observed.resource
        return resource.metadata.generation if resource else 0

    @property
    def deleting(self) -> bool:
        resource = self.observed.resource
        return resource is not None and resource.metadata.deleting

    @property
    def updating(self) -> bool:
        """True if the manifest has not been rolled out completely. Older operators did not record that."""
        if ROLLED_OUT in self.previous:
            return bool(self.previous[ROLLED_OUT] != self.generation)
        changed = self.previous.get("observedGeneration", self.generation) != self.generation
        return changed or self.stored_status in (ClusterStatus.UPDATING, ClusterStatus.UPDATE_FAILED)

    @property
    def pending(self) -> bool:
        """True until the creation, or the last change of the manifest, is complete."""
        return not self.created or self.updating

    @property
    def changing(self) -> bool:
        """True while the manifest is pending, or members are replaced for another cause."""
        return self.pending or self.stored_status == ClusterStatus.UPDATING

    @property
    def missing(self) -> int:
        """Number of desired members that have no pod."""
        return max(0, (self.desired or 0) - len(self.observed.instances))

    @property
    def loading(self) -> list[str]:
        """The healthy members that report an earlier configuration than Patroni has stored."""
        return members_loading(self.observed.instances, self.observed.dynamic)

    @property
    def was_ready(self) -> bool:
        return self.stored(ConditionType.READY).get("status") == "True"

    def stored(self, kind: ConditionType) -> Mapping[str, Any]:
        """Return a condition of the stored status; empty if there is none."""
        return next((entry for entry in self.previous.get("conditions") or () if entry.get("type") == kind), {})
