"""Creates the record that a deletion has freed a name, and deletes it once a new cluster has data."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.pods.archive_access import may_archive
from pgherd.errors import ManifestError
from pgherd.facts.deletion_protection import free_name_record, is_confirmed
from pgherd.facts.observed import Observed
from pgherd.plan.steps import Apply, Delete
from pgjobs.free_name import record_name


def frees_name(observed: Observed, config: OperatorConfiguration) -> bool:
    """True if the next cluster of this name ignores its archives. A temporary clone has none."""
    is_meant = is_confirmed(observed.resource) or config.kubernetes.enable_last_copy_deletion
    return is_meant and not observed.is_temporary_clone


def plan_free_name(observed: Observed, config: OperatorConfiguration) -> Iterator[Apply]:
    """Record that the name is free, unless the cluster has no archive."""
    options, key = config.kubernetes, observed.key
    is_recorded = observed.child("ConfigMap", record_name(key.name)) is not None
    if frees_name(observed, config) and not is_recorded and _may_have_archive(observed, config):
        record = free_name_record(key, {**options.cluster_labels, options.cluster_name_label: key.name})
        yield Apply(reason="a new cluster with this name starts empty", manifest=record)


def _may_have_archive(observed: Observed, config: OperatorConfiguration) -> bool:
    """A deletion does not read the pods' shared variables, so only the status may know the answer."""
    backed_up = observed.resource.condition(ConditionType.BACKED_UP) if observed.resource is not None else None
    if backed_up is not None:
        return backed_up.get("reason") != Reason.NO_ARCHIVE
    manifest = observed.manifest
    try:
        return not isinstance(manifest, Postgresql) or may_archive(Context(postgresql=manifest, config=config))
    except ManifestError:
        return True


def plan_taken_name(observed: Observed) -> Iterator[Delete]:
    record = observed.child("ConfigMap", record_name(observed.key.name))
    if record is not None and not record.metadata.deleting and observed.known_state.is_initialized:
        metadata = record.metadata
        reason = "the name is in use again"
        yield Delete(
            reason=reason, kind="ConfigMap", namespace=metadata.namespace, name=metadata.name, uid=metadata.uid
        )
