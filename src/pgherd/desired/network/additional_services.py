"""The Services of ``spec.additionalServices``.

They select pods by label, also where Patroni writes the primary's address into the Endpoints of the cluster's own
Service (:mod:`pgherd.plan.leadership.stale_primaries`).
"""

from __future__ import annotations

from pgherd.api.manifest.services import AdditionalService
from pgherd.desired.annotations import inherited_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import full_labels
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.names import ServiceRole, additional_service_name, pooler_name
from pgherd.desired.network.address_ranges import without_host_bits
from pgherd.desired.network.services import Exposure, member_selector, service_spec
from pgherd.desired.owners import child_metadata
from pgherd.desired.poolers.deployment import pooler_backend
from pgherd.desired.poolers.settings import poolers
from pgjobs.keys import ADDITIONAL_SERVICE

POOLERS = {"pooler": ServiceRole.MASTER, "replicaPooler": ServiceRole.REPLICA}


def desired_additional_services(ctx: Context) -> tuple[Manifest, ...]:
    """Return the Services. Raises ManifestError for one that leads to a pooler that is off."""
    services = ctx.postgresql.spec.additional_services or ()
    for index, service in enumerate(services):
        if service.target in POOLERS and POOLERS[service.target] not in poolers(ctx):
            field = "enableConnectionPooler" if service.target == "pooler" else "enableReplicaConnectionPooler"
            raise ctx.fault(f"spec.additionalServices[{index}].target", "is a pooler that is off", fix=f"set {field}")
    return tuple(_service(ctx, service) for service in services)


def _service(ctx: Context, service: AdditionalService) -> Manifest:
    if service.target in POOLERS:
        role = POOLERS[service.target]
        selector, port = pooler_backend(ctx, role, as_sidecar=_uses_sidecars(ctx, role))
    else:
        role = ServiceRole.REPLICA if service.target == "replicas" else ServiceRole.MASTER
        selector, port = member_selector(ctx, role), 5432
    spec = service_spec(
        ctx, Exposure(service.type or "ClusterIP", service.node_port or 0), "postgresql", selector, port
    )
    own = {
        "externalTrafficPolicy": service.external_traffic_policy,
        "loadBalancerClass": service.load_balancer_class,
        "loadBalancerSourceRanges": list(map(without_host_bits, service.allowed_source_ranges or ())),
        "ports": [{**spec["ports"][0], "port": service.port or 5432}],
    }
    metadata = child_metadata(
        ctx,
        additional_service_name(ctx, service.name),
        labels={**(service.labels or {}), **full_labels(ctx), ADDITIONAL_SERVICE: service.name},
        annotations={**(service.annotations or {}), **inherited_annotations(ctx)},
    )
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {**spec, **present(own)}}


def _uses_sidecars(ctx: Context, role: ServiceRole) -> bool:
    """Follow the pooler's own Service, which moves only after the new pods are ready."""
    return pooler_name(ctx, role) in ctx.sidecar_services
