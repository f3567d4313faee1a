"""Views of StatefulSets, Deployments, CronJobs and PodDisruptionBudgets."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

import msgspec
from msgspec.structs import force_setattr

from pgherd.facts.objects.requested_images import requested_images
from pgherd.facts.objects.view import EMPTY, Condition, Part, View, fields
from pgherd.facts.store import Store, store_in


class Selector(Part, frozen=True, kw_only=True):
    """``matchLabels`` of a label selector."""

    match_labels: dict[str, str] = {}


class StatefulSetSpec(Part, frozen=True, kw_only=True):
    """``template`` and ``volume_claim_templates`` are JSON, for the comparison with the desired ones."""

    replicas: int = 1
    service_name: str = ""
    pod_management_policy: str = "OrderedReady"
    selector: Selector = Selector()
    template: msgspec.Raw = EMPTY
    volume_claim_templates: msgspec.Raw = msgspec.Raw(b"[]")
    persistent_volume_claim_retention_policy: msgspec.Raw = EMPTY

    def __post_init__(self) -> None:
        for name in ("template", "volume_claim_templates", "persistent_volume_claim_retention_policy"):
            force_setattr(self, name, getattr(self, name).copy())


REVISION = "controller-revision-hash"


class StatefulSetStatus(Part, frozen=True, kw_only=True):
    """``observed_generation`` is that of the last spec that the controller has looked at. New pods get the label
    :data:`REVISION` with the value of ``update_revision``."""

    observed_generation: int = 0
    update_revision: str = ""


class StatefulSet(View, frozen=True, kw_only=True):
    """``apps/v1``."""

    spec: StatefulSetSpec = StatefulSetSpec()
    status: StatefulSetStatus = StatefulSetStatus()

    @property
    def requested_template(self) -> dict[str, Any]:
        """The pod template with its images from before admission. The Zalando operator does not update that record."""
        template: dict[str, Any] = msgspec.json.decode(self.spec.template)
        annotations = (template.get("metadata") or {}).get("annotations") or {}
        requested = {} if self.metadata.adoptable else requested_images(annotations)
        pod = template.get("spec") or {}
        for container in (*(pod.get("containers") or ()), *(pod.get("initContainers") or ())):
            if container["name"] in requested:
                container["image"] = requested[container["name"]]
        return template

    @property
    def variables(self) -> dict[str, Any]:
        """Name → entry of ``env`` in the template's database container."""
        containers = (fields(self.spec.template).get("spec") or {}).get("containers") or ()
        entries = (entry for one in containers if one.get("name") == "postgres" for entry in one.get("env") or ())
        return {entry["name"]: entry for entry in entries}

    @property
    def store(self) -> Store | None:
        """The store that new pods get."""
        return store_in({name: entry.get("value", "") for name, entry in self.variables.items()})


class DeploymentSpec(Part, frozen=True, kw_only=True):
    """``template`` is JSON."""

    replicas: int = 1
    selector: Selector = Selector()
    template: msgspec.Raw = EMPTY

    def __post_init__(self) -> None:
        force_setattr(self, "template", self.template.copy())


class DeploymentStatus(Part, frozen=True, kw_only=True):
    """Counts as the controller saw them at ``observed_generation``."""

    replicas: int = 0
    ready_replicas: int = 0
    updated_replicas: int = 0
    observed_generation: int = 0
    conditions: tuple[Condition, ...] = ()


class Deployment(View, frozen=True, kw_only=True):
    """``apps/v1``: the pooler."""

    spec: DeploymentSpec = DeploymentSpec()
    status: DeploymentStatus = DeploymentStatus()


class CronJobStatus(Part, frozen=True, kw_only=True):
    """Times as Kubernetes writes them. ``active`` are references to the jobs that run."""

    active: tuple[dict[str, str], ...] = ()
    last_schedule_time: str = ""
    last_successful_time: str = ""


class CronJob(View, frozen=True, kw_only=True):
    """``batch/v1``: logical backups, and proofs of base backups. ``spec`` is JSON."""

    spec: msgspec.Raw = EMPTY
    status: CronJobStatus = CronJobStatus()

    def __post_init__(self) -> None:
        force_setattr(self, "spec", self.spec.copy())


class Requirement(Part, frozen=True, kw_only=True):
    """One of a selector's ``matchExpressions``."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def is_met_by(self, labels: Mapping[str, str]) -> bool:
        found = labels.get(self.key) in self.values if self.operator in ("In", "NotIn") else self.key in labels
        return found == (self.operator in ("In", "Exists"))


class LabelSelector(Selector, frozen=True, kw_only=True):
    """A complete label selector."""

    match_expressions: tuple[Requirement, ...] = ()

    def selects(self, labels: Mapping[str, str]) -> bool:
        has_labels = self.match_labels.items() <= labels.items()
        return has_labels and all(one.is_met_by(labels) for one in self.match_expressions)


class BudgetCondition(Condition, frozen=True, kw_only=True):
    """A condition with the time of its last change."""

    last_transition_time: datetime | None = None


class PodDisruptionBudgetStatus(Part, frozen=True, kw_only=True):
    """``expected_pods`` is 0 until Kubernetes has counted them."""

    expected_pods: int = 0
    current_healthy: int = 0
    conditions: tuple[BudgetCondition, ...] = ()

    @property
    def refuses_since(self) -> datetime | None:
        """The time since which no eviction is allowed, or None."""
        refusals = (one for one in self.conditions if (one.type, one.status) == ("DisruptionAllowed", "False"))
        return next((one.last_transition_time for one in refusals), None)


class PodDisruptionBudgetSpec(Part, frozen=True, kw_only=True):
    """``min_available`` is a number or a percentage, as written."""

    min_available: int | str | None = None
    max_unavailable: int | str | None = None
    selector: LabelSelector = LabelSelector()


class PodDisruptionBudget(View, frozen=True, kw_only=True):
    """``policy/v1``."""

    spec: PodDisruptionBudgetSpec = PodDisruptionBudgetSpec()
    status: PodDisruptionBudgetStatus = PodDisruptionBudgetStatus()
