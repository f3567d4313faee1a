"""Services of the primary and of the replicas (spec objects 5). Both exist for every cluster.

The exposure rules (spec objects 5.2 to 5.4) also apply to pooler Services.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from pgherd.desired.annotations import Annotations, inheritance_record, inherited_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import base_labels, full_labels, with_role
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.names import ServiceRole, expand, service_name
from pgherd.desired.network.address_ranges import without_host_bits
from pgherd.desired.owners import child_metadata
from pgherd.facts.reads import SERVING
from pgjobs.keys import READS, RECORDED_STORE


def desired_service(ctx: Context, role: ServiceRole) -> Manifest:
    """Return the service of one role.

    In Endpoints mode the master service has no selector: Patroni itself writes the address of the primary into the
    Endpoints object of the same name.
    """
    exposed = exposure(ctx, role)
    annotations = service_annotations(ctx, role, exposed)
    if role is ServiceRole.MASTER:
        annotations = {**annotations, **inheritance_record(ctx)}
        annotations |= {RECORDED_STORE: ctx.store.record} if ctx.store.is_etcd else {}
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": child_metadata(
            ctx,
            service_name(ctx, role),
            labels=with_role(ctx, full_labels(ctx), role),
            annotations=annotations,
        ),
        "spec": service_spec(ctx, exposed, "postgresql", _selector(ctx, role)),
    }


def _selector(ctx: Context, role: ServiceRole) -> dict[str, str] | None:
    if role is ServiceRole.MASTER and ctx.pods_write_endpoints:
        return None
    return member_selector(ctx, role)


def member_selector(ctx: Context, role: ServiceRole) -> dict[str, str]:
    """Return the labels of the members that serve this role."""
    if role is ServiceRole.REPLICA and ctx.postgresql.spec.max_replica_lag is not None:
        return {**base_labels(ctx), READS: SERVING}
    return with_role(ctx, base_labels(ctx), role)


_DNS_LABEL = re.compile(r"[a-z]([-a-z0-9]*[a-z0-9])?")
_LONGEST_NAME = 58
_LOCALHOST_ONLY = "127.0.0.1/32"


@dataclass(frozen=True)
class Exposure:
    """Type of a Service. If ``node_port`` is 0, Kubernetes chooses the port."""

    type: str
    node_port: int = 0


def exposure(ctx: Context, role: ServiceRole, *, pooler: bool = False) -> Exposure:
    """Node port first, then load balancer; the manifest's switch decides over the option.

    A fixed node port applies only together with the manifest's own switch.
    """
    subject = f"{role.value}_pooler" if pooler else role.value
    spec, options = ctx.postgresql.spec, ctx.config.load_balancer
    by_manifest = getattr(spec, f"enable_{subject}_node_port")
    if by_manifest if by_manifest is not None else getattr(options, f"enable_{subject}_node_port"):
        fixed = getattr(spec, f"{subject}_node_port") if by_manifest else 0
        return Exposure("NodePort", fixed or 0)
    balanced = getattr(spec, f"enable_{subject}_load_balancer")
    if balanced if balanced is not None else getattr(options, f"enable_{subject}_load_balancer"):
        return Exposure("LoadBalancer")
    return Exposure("ClusterIP")


def service_spec(
    ctx: Context, exposed: Exposure, port_name: str, selector: dict[str, str] | None, target_port: int = 5432
) -> Manifest:
    """Return the ``spec`` of a service on port 5432, which leads to ``target_port`` of the pods."""
    spec: Manifest = {"type": exposed.type}
    if exposed.type != "ClusterIP":
        spec["externalTrafficPolicy"] = ctx.config.load_balancer.external_traffic_policy
    if exposed.type == "LoadBalancer":
        # Closed unless the manifest lists source ranges.
        ranges = ctx.postgresql.spec.allowed_source_ranges or [_LOCALHOST_ONLY]
        spec["loadBalancerSourceRanges"] = list(map(without_host_bits, ranges))
    port = {"name": port_name, "port": 5432, "targetPort": target_port, "nodePort": exposed.node_port or None}
    return present({**spec, "selector": selector, "ports": [present(port)]})


def service_annotations(ctx: Context, role: ServiceRole, exposed: Exposure, *, pooler: bool = False) -> Annotations:
    """``SVC(r) ⊕ INH``; the DNS name beats the service annotations of manifest and configuration."""
    spec = ctx.postgresql.spec
    by_role = spec.master_service_annotations if role is ServiceRole.MASTER else spec.replica_service_annotations
    annotations = {
        **ctx.config.load_balancer.custom_service_annotations,
        **(spec.service_annotations or {}),
        **(by_role or {}),
    }
    hosts = _host_names(ctx, role, pooler=pooler) if exposed.type == "LoadBalancer" else ""
    if hosts:
        annotations["external-dns.alpha.kubernetes.io/hostname"] = hosts
    return {**annotations, **inherited_annotations(ctx)}


def _host_names(ctx: Context, role: ServiceRole, *, pooler: bool) -> str:
    """One name, or two separated by a comma; an emptied template gives none."""
    options = ctx.config.load_balancer
    cluster = f"{ctx.name}-pooler" if pooler else ctx.name
    values = {"namespace": ctx.namespace, "team": ctx.team, "hostedzone": options.db_hosted_zone}
    template = options.master_dns_name_format if role is ServiceRole.MASTER else options.replica_dns_name_format
    names = [expand(template, cluster=cluster, **values)]
    short = None if pooler else _name_without_team(ctx)
    if short is not None:
        del values["namespace"]
        legacy = (
            options.master_legacy_dns_name_format
            if role is ServiceRole.MASTER
            else options.replica_legacy_dns_name_format
        )
        names.append(expand(legacy, cluster=short, **values))
    return ",".join(filter(None, names)).lower()


def _name_without_team(ctx: Context) -> str | None:
    """The second, older host name exists when the name of the cluster starts with its team."""
    prefix = f"{ctx.team}-".lower()
    short_name = ctx.name[len(prefix) :]
    if not ctx.team or not short_name or not ctx.name.lower().startswith(prefix):
        return None
    return short_name if len(ctx.name) <= _LONGEST_NAME and _DNS_LABEL.fullmatch(ctx.name) else None
