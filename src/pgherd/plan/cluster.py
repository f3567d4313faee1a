"""The input of every concern: observed facts, configuration, context and the current time."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.databases.roles import DesiredRoles, desired_roles
from pgherd.desired.databases.secrets import RoleSecret, role_secrets
from pgherd.desired.pods.statefulset import desired_statefulset
from pgherd.desired.replicas import replica_count
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.run_state import RunState, run_state
from pgherd.plan.comparison.amounts import with_resized_from
from pgherd.plan.comparison.declared import with_declared
from pgherd.plan.comparison.immutable import with_live_claim_labels
from pgherd.plan.comparison.last_working import with_working_template
from pgherd.plan.comparison.managed_keys import with_record
from pgherd.plan.comparison.no_data import with_no_data
from pgherd.plan.comparison.template import with_change, with_digest, with_made_for
from pgherd.plan.secrets.previous_secrets import PreviousSecrets, previous_secrets, with_previous_names
from pgherd.plan.secrets.secret_access import with_contested
from pgherd.plan.steps import Manifest
from pgjobs.keys import STORE_MOVING


@dataclass(frozen=True)
class Cluster:
    """One cluster during one pass. ``context`` is the input of the builders in ``desired/``. ``now`` is in UTC."""

    observed: Observed
    config: OperatorConfiguration
    context: Context
    now: datetime

    @property
    def stops(self) -> bool:
        """True if the cluster is to have no members, because it hibernates or is scaled to zero."""
        return not replica_count(self.context)

    @property
    def run_state(self) -> RunState:
        observed = self.observed
        return run_state(observed.statefulset, observed.pods, observed.volumes, wants_members=not self.stops)

    @cached_property
    def statefulset(self) -> Manifest:
        """The final desired StatefulSet, with its template digest and the records of managed keys and objects.

        Raises ManifestError when it cannot be built.
        """
        manifest = with_working_template(self.context, with_digest(desired_statefulset(self.context)))
        manifest = with_made_for(self.observed.statefulset, manifest, self.context.uid)
        manifest = with_record(self.observed, self.context, manifest)
        manifest = with_contested(self.context, with_declared(self.observed, self.context, manifest))
        manifest = with_previous_names(self.observed, self.role_secrets, manifest)
        manifest = with_no_data(self.observed, self.context, manifest)
        if self.context.is_moving:
            annotations = {**manifest["metadata"].get("annotations", {}), STORE_MOVING: "true"}
            manifest = {**manifest, "metadata": {**manifest["metadata"], "annotations": annotations}}
        current = self.observed.statefulset
        if current is None:
            return manifest
        lazy = bool(self.config.enable_lazy_spilo_upgrade)
        manifest = with_resized_from(current, manifest, {instance.template for instance in self.observed.instances})
        return with_live_claim_labels(current, with_change(current, manifest, lazy=lazy))

    @cached_property
    def roles(self) -> DesiredRoles:
        return desired_roles(self.context)

    @cached_property
    def role_secrets(self) -> tuple[RoleSecret, ...]:
        return role_secrets(self.context)

    @cached_property
    def previous_secrets(self) -> PreviousSecrets:
        return previous_secrets(self.observed, self.role_secrets)

    @property
    def postgresql(self) -> Postgresql:
        return self.context.postgresql

    def live(self, manifest: Manifest) -> View | None:
        """The observed child that this manifest describes."""
        metadata: Mapping[str, str] = manifest["metadata"]
        return self.observed.child(manifest["kind"], metadata["name"], metadata.get("namespace", ""))
