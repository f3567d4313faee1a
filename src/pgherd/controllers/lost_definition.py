"""Clusters whose resource went only because the definition of all of them did.

Who deletes a CustomResourceDefinition (by hand, or with a tool that removes what has left a release) deletes
every resource of its kind. Nobody said a word about the databases then, so they go on: the definition and the manifests
can be applied again.
"""

from __future__ import annotations

from pgherd.errors import Forbidden
from pgherd.facts.postgresql import PostgresqlResource
from pgherd.kube.client import Kube
from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS, POSTGRESQLS
from pgherd.plan.plan import Blocked

HELD = Blocked(
    "deletion",
    f"this resource is being deleted only because the CustomResourceDefinition {POSTGRESQLS.name} was deleted; save "
    "its manifest, remove its finalizer, and apply both again",
    alarm=True,
)


async def went_with_definition(kube: Kube, resource: PostgresqlResource) -> bool:
    """Whether a resource that is gone, or going, was deleted with its definition and not for itself.

    A definition that is younger than the resource took the place of the deleted one. An operator that may not read
    definitions takes each deletion for meant.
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
