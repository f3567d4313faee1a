"""Keeps the garbage collector from the objects that may outlive their cluster.

An apply cannot remove their owner references. Those belong to the request that created the object, to the Zalando
operator or to Kubernetes, and the Secret of a removed user is no longer applied at all.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.desired.manifest import without_nulls
from pgherd.facts.deletion_protection import is_protected
from pgherd.facts.objects.config_and_storage import HISTORY, ConfigMap
from pgherd.facts.objects.metadata import OwnerReference
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.plan.deletion.only_copy import keeps_data, label_protected_claims
from pgherd.plan.deletion.tear_down import Group, groups, members_of
from pgherd.plan.steps import PatchObject

KINDS = ("PersistentVolumeClaim", "Secret")
"""The kinds that a deletion can keep."""


def plan_kept_objects(observed: Observed, config: OperatorConfiguration) -> Iterator[PatchObject]:
    """Remove the references to owners that are deleted together with the cluster, and label the protected claims."""
    keeper = "pgherd" if keeps_data(observed, config) else "the configuration"
    keeper = "spec.deletionProtection" if is_protected(observed.resource) else keeper
    for kind, view in _surviving_objects(observed, config):
        metadata = view.metadata
        remaining = [owner for owner in metadata.owner_references if not _must_go(owner, observed)]
        if len(remaining) == len(metadata.owner_references) or metadata.deleting:
            continue
        yield PatchObject(
            reason=f"{keeper} keeps it when the cluster is deleted",
            kind=kind,
            namespace=metadata.namespace,
            name=metadata.name,
            patch={"metadata": {"ownerReferences": [without_nulls(msgspec.to_builtins(one)) for one in remaining]}},
            what="remove the owner reference",
            resource_version=metadata.resource_version,
        )
    yield from label_protected_claims(observed)


def _surviving_objects(observed: Observed, config: OperatorConfiguration) -> list[tuple[str, View]]:
    """Return the objects that outlive the cluster.

    Pods stay with their StatefulSet. Operations and the history belong to one resource.
    """
    deleted = {kind for group in groups(observed, config) for kind in group.kinds}
    kinds = {*KINDS, *deleted} - ({"Pod", "PostgresOperation"} if is_protected(observed.resource) else deleted)
    found = members_of(Group(tuple(sorted(kinds))), observed, config)
    return [(kind, view) for kind, view in found if not (isinstance(view, ConfigMap) and HISTORY in view.data)]


def _must_go(owner: OwnerReference, observed: Observed) -> bool:
    """True for the cluster, its StatefulSet and its own owners."""
    if (owner.kind, owner.name) == ("postgresql", observed.key.name):
        return True
    if (owner.kind, owner.name) == ("StatefulSet", observed.key.name):
        return not _statefulset_owns_claims(observed)
    parents = observed.resource.metadata.owner_references if observed.resource is not None else ()
    return any(parent.uid == owner.uid for parent in parents)


def _statefulset_owns_claims(observed: Observed) -> bool:
    """True while Kubernetes would put the reference back."""
    if observed.statefulset is None:
        return False
    policy = msgspec.json.decode(observed.statefulset.spec.persistent_volume_claim_retention_policy) or {}
    return bool(policy.get("whenDeleted") == "Delete")
