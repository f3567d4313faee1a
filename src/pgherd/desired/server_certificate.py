"""Certificates that pgherd issues for clusters without their own.

Each cluster has a certificate authority that outlives renewals, so clients can trust ``ca.crt`` for years. Only the
operator reads the authority's key. Pods mount the certificate's Secret as they would one from ``spec.tls``.
"""

from __future__ import annotations

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.manifest.server import Tls
from pgherd.api.types import DNS_SUBDOMAIN
from pgherd.desired.annotations import inherited_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import Labels, full_labels
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import (
    ServiceRole,
    additional_service_name,
    authority_secret,
    certificate_secret,
    pooler_name,
    service_name,
)
from pgherd.desired.owners import secret_metadata
from pgherd.desired.poolers.settings import poolers
from pgherd.facts.certificates import AUTHORITIES

EXTERNAL_DNS = "external-dns.alpha.kubernetes.io/hostname"


def makes_certificate(postgresql: Postgresql, config: OperatorConfiguration) -> bool:
    """True if pgherd issues the certificate. Any ``tls`` section, even an empty one, turns this off."""
    own = postgresql.spec.enable_server_certificate
    return postgresql.spec.tls is None and (config.enable_server_certificates if own is None else own)


def server_tls(postgresql: Postgresql, config: OperatorConfiguration) -> Tls | None:
    """Return the manifest's ``tls`` section, or an equivalent one for the issued certificate."""
    if not makes_certificate(postgresql, config):
        return postgresql.spec.tls
    return Tls(secretName=certificate_secret(postgresql.metadata.name), caFile=AUTHORITIES)


def certificate_hosts(ctx: Context) -> tuple[str, ...]:
    """Names under which clients reach members and poolers; the first one is the primary's."""
    roles = (ServiceRole.MASTER, ServiceRole.REPLICA)
    services = [*(service_name(ctx, role) for role in roles), *(pooler_name(ctx, role) for role in poolers(ctx))]
    additional = ctx.postgresql.spec.additional_services or ()
    services += (additional_service_name(ctx, service.name) for service in additional)
    domain = ctx.config.kubernetes.cluster_domain
    ends = ("", f".{ctx.namespace}", f".{ctx.namespace}.svc", f".{ctx.namespace}.svc.{domain}")
    outside = (host for one in additional for host in (one.annotations or {}).get(EXTERNAL_DNS, "").lower().split(","))
    public = (host for host in (host.strip().rstrip(".") for host in outside) if DNS_SUBDOMAIN.fullmatch(host))
    return (*(f"{service}{end}" for service in services for end in ends), *dict.fromkeys(public))


def desired_certificate_secret(ctx: Context) -> Manifest:
    """Return the certificate's Secret without data, which is generated on creation."""
    return tls_secret(ctx, certificate_secret(ctx.name))


def desired_authority_secret(ctx: Context) -> Manifest:
    """Return the authority's Secret without data."""
    return tls_secret(ctx, authority_secret(ctx.name))


def tls_secret(ctx: Context, name: str, labels: Labels | None = None) -> Manifest:
    labels = {**full_labels(ctx), **(labels or {})}
    metadata = secret_metadata(ctx, name, labels=labels, annotations=inherited_annotations(ctx))
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "kubernetes.io/tls"}
