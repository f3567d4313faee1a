"""The resource as it came from the API server → the typed manifest, or all that is wrong with it."""

from __future__ import annotations

from typing import Any

import msgspec

from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.api.manifest.size import too_large
from pgherd.errors import ManifestError
from pgherd.facts.objects.metadata import OwnerReference
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status


def read_manifest(resource: PostgresqlResource) -> Postgresql | ManifestError:
    """Parse; an error is a value here, because it is a fact about the cluster like any other."""
    try:
        manifest = parse_postgresql(as_object(resource))
    except ManifestError as error:
        return error
    faults = too_large(manifest)
    return ManifestError(f"postgresql {manifest.key}", faults) if faults else manifest


def as_object(resource: PostgresqlResource) -> dict[str, Any]:
    """The object as the models of ``api/`` expect it."""
    source = resource.metadata
    metadata = {
        "name": source.name,
        "namespace": source.namespace,
        "uid": source.uid,
        "generation": source.generation,
        "labels": source.labels,
        "annotations": source.annotations,
        "finalizers": list(source.finalizers),
        "ownerReferences": [_owner(reference) for reference in source.owner_references],
        "deletionTimestamp": source.deletion_timestamp,
    }
    metadata = {key: value for key, value in metadata.items() if value}
    # The server serves an empty spec as well as none.
    return {"metadata": metadata, "spec": msgspec.json.decode(resource.spec), "status": read_status(resource)}


def _owner(reference: OwnerReference) -> dict[str, Any]:
    fields: dict[str, Any] = msgspec.to_builtins(reference)
    return {key: value for key, value in fields.items() if value not in (None, "")}
