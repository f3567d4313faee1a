"""Decides whether a deletion may destroy a cluster's volumes, and labels those that it may not.

Invariant: a missing manifest is no consent. The consent is a person's confirmation, an option that no default sets, or
the lifetime of a temporary clone. Without one, the volumes go only if the stopped primary has found its last commit in
the archive.

An admission policy refuses to delete a namespace with a labeled claim. The labels outlast the resource and its CRD.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.conditions import ConditionType
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.conditions.problems import is_restorable
from pgherd.facts.deletion_protection import is_protected
from pgherd.facts.observed import Observed
from pgherd.facts.records.previous_copies import stored_copies
from pgherd.plan.steps import PatchObject
from pgherd.plan.volumes.consent import has_consent
from pgjobs.keys import ONLY_COPY, PROTECTED

CLAIM = "PersistentVolumeClaim"


def keeps_data(observed: Observed, config: OperatorConfiguration) -> bool:
    """True if the claims and Secrets outlast the cluster, because its volumes may have the only copy of a commit."""
    may_have_volumes = bool(observed.volumes.retained) or CLAIM in observed.unread
    returns_from_archive = _is_all_archived(observed) and not _declines_recovery(observed)
    return may_have_volumes and not has_consent(observed, config) and not returns_from_archive


def _declines_recovery(observed: Observed) -> bool:
    """True if the same manifest would start empty. Its ``recover: false`` was the answer for an earlier archive."""
    manifest = observed.manifest
    return not isinstance(manifest, Postgresql) or (
        manifest.spec.backup is not None and manifest.spec.backup.recover is False
    )


def _is_all_archived(observed: Observed) -> bool:
    """True if no member runs, the archive has the last commit, and no volume has rows that were set aside."""
    if not observed.known_state.is_end_archived or observed.resource is None:
        return False
    if any(observed.pods) or CLAIM in observed.unread:
        return False
    recovered = observed.resource.condition(ConditionType.RECOVERED) or {}
    return recovered.get("status") != "False" and not any(map(stored_copies, observed.claims.values()))


def is_backed_up(observed: Observed) -> bool:
    """True if the status says that the archive restores the cluster, and gets its WAL."""
    if observed.resource is None:
        return False
    archiving, backed_up = map(observed.resource.condition, (ConditionType.ARCHIVING, ConditionType.BACKED_UP))
    return (archiving or {}).get("status") == "True" and is_restorable(backed_up or {})


def plan_only_copy(observed: Observed, config: OperatorConfiguration) -> Iterator[PatchObject]:
    """Label the claims of a running cluster while it is not backed up."""
    return label_claims(observed, is_only_copy=keeps_data(observed, config) and not is_backed_up(observed))


def label_claims(observed: Observed, *, is_only_copy: bool) -> Iterator[PatchObject]:
    return _label(observed, ONLY_COPY, "no backup is known to have its data", is_wanted=is_only_copy)


def label_protected_claims(observed: Observed) -> Iterator[PatchObject]:
    """Repeat ``spec.deletionProtection`` on the claims.

    The policy that reads the field allows everything while an API server cannot resolve the CRD, as after its start.
    """
    return _label(observed, PROTECTED, "spec.deletionProtection is set", is_wanted=is_protected(observed.resource))


def _label(observed: Observed, label: str, reason: str, *, is_wanted: bool) -> Iterator[PatchObject]:
    value = observed.key.name if is_wanted else None
    for claim in observed.volumes.retained.values():
        if claim.metadata.labels.get(label) != value:
            yield PatchObject(
                reason=reason if is_wanted else "its namespace may be deleted",
                kind=CLAIM,
                namespace=claim.metadata.namespace,
                name=claim.metadata.name,
                patch={"metadata": {"labels": {label: value}}},
                what=f"{'add' if is_wanted else 'remove'} the label {label}",
                uid=claim.metadata.uid,
            )
