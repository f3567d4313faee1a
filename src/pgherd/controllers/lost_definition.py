"""Protects clusters from the deletion of their CRD.

Deleting a CustomResourceDefinition, by hand or by pruning a release, deletes all its resources. That is not a request
to delete the databases, so they keep running until the CRD and the manifests are applied again.
"""

from __future__ import annotations

from pgherd.errors import Forbidden
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.kube.client import Kube
from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS, POSTGRESQLS
from pgherd.plan.plan import Blocked

HELD = Blocked(
    "deletion",
    f"this resource is being deleted only because the CustomResourceDefinition {POSTGRESQLS.name} was deleted; save "
    "its manifest, remove its finalizer, and apply both again",
    alarm=True,
)


async def deleted_with_crd(kube: Kube, resource: PostgresqlResource) -> bool:
    """True if the resource was deleted only because its CRD was.

    A CRD that is newer than the resource has replaced a deleted one. Without permission to read CRDs, every deletion
    counts as intended.
    """
    try:
        definition = await kube.find(CUSTOM_RESOURCE_DEFINITIONS.at("", POSTGRESQLS.name))
    except Forbidden:
        return False
    if definition is None:
        return True
    going, created = definition.metadata.deletion_timestamp, definition.metadata.creation_timestamp
    if going:
        return (resource.metadata.deletion_timestamp or going) >= going
    return (created or "") > (resource.metadata.creation_timestamp or "")
