"""Holds an operation until the operator has the manifest for which it was requested.

Operations and manifests arrive through separate watches, so either can be first. An operation therefore names the
manifest's UID and generation. If it names none, the controller fetches the newest manifest before it acts.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from pgherd.desired.version import raised_version
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.progress import Progress, failed, pending

SUCCESSOR_ARRIVES = timedelta(minutes=2)
"""Limits the wait for another UID. That of an operation in a restored namespace never comes."""


def wait_for_manifest(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """Return the progress of an operation that lacks its manifest; None if it may begin."""
    spec, resource = operation.spec, cluster.observed.resource
    if resource is None:
        return None
    manifest = resource.metadata
    if spec.manifest_uid not in ("", manifest.uid):
        # Generations start again at 1. If the cached manifest is the older object, its successor is still to come.
        requested = operation.metadata.creation_timestamp or ""
        is_overdue = requested and cluster.now - datetime.fromisoformat(requested) > SUCCESSOR_ARRIVES
        if is_overdue or (manifest.creation_timestamp or "") >= requested:
            return failed(f"postgresql {manifest.name} was deleted and created again. To fix: repeat the request")
        return pending(f"waits for the postgresql {manifest.name} whose UID is {spec.manifest_uid}")
    if spec.manifest_generation is None:
        return _wait_for_version(cluster, operation)
    if manifest.generation < spec.manifest_generation:
        return pending(f"waits for generation {spec.manifest_generation} of the manifest", recheck=False)
    return None


def _wait_for_version(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """Hold a declared logical upgrade, which is created before the version is raised.

    If that operation failed, the new version would start an upgrade in place.
    """
    arguments, context = operation.spec.arguments, cluster.context
    is_logical_upgrade = operation.spec.action == "Upgrade" and arguments.get("strategy") == "logical"
    target = arguments.get("to", "")
    is_early = target.isdecimal() and target != context.server_version and raised_version(context) is None
    if is_logical_upgrade and is_early and arguments.get("check") != "true":
        return pending(f"waits until spec.postgresql.version is {target}", recheck=False)
    return None
