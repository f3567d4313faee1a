"""Endpoints and the objects that Patroni creates for itself (spec objects 6).

Invariant: addresses and Patroni's annotations are never ours. What is applied here is metadata; server-side apply
leaves the rest to its owner, so a changed owner reference cannot wipe the leader (spec objects Q9).
"""

from __future__ import annotations

from pgherd.desired.annotations import inherited_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import full_labels, with_role
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import ServiceRole, service_name
from pgherd.desired.owners import child_metadata
from pgherd.facts.patroni_state import StateKey


def desired_master_endpoints(ctx: Context) -> Manifest | None:
    """Return the object in which Patroni keeps the leader; ``None`` if the Service selects by label.

    It is created before the master service. A missing one of a running cluster comes back empty; Patroni fills it
    within one loop.
    """
    if not ctx.pods_write_endpoints:
        return None
    return {
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": child_metadata(
            ctx,
            service_name(ctx, ServiceRole.MASTER),
            labels=with_role(ctx, full_labels(ctx), ServiceRole.MASTER),
            annotations=inherited_annotations(ctx),
        ),
    }


def desired_adopted(ctx: Context) -> tuple[Manifest, ...]:
    """Return the metadata for objects that others create: to be applied only to those that exist.

    These are Patroni's ConfigMaps or Endpoints, its ``-config`` service, and in Endpoints mode the Endpoints that
    Kubernetes creates for the replica service. Without owner references and inherited annotations their metadata is
    empty: what an earlier configuration put there has to go.
    """
    if not ctx.pods_write_endpoints:
        kind, names = "ConfigMap", [f"{ctx.name}-{key}" for key in StateKey]
    else:
        kind, names = "Endpoints", [f"{ctx.name}-{key}" for key in StateKey if key is not StateKey.LEADER]
        names.append(service_name(ctx, ServiceRole.REPLICA))
    annotations = inherited_annotations(ctx)
    objects = [(kind, name) for name in names] + [("Service", f"{ctx.name}-config")]
    return tuple(
        {"apiVersion": "v1", "kind": kind, "metadata": child_metadata(ctx, name, annotations=annotations)}
        for kind, name in objects
    )
