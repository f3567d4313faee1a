"""Certificates that pgherd issues for clusters without their own.

Each cluster has a certificate authority that outlives renewals, so clients can trust ``ca.crt`` for years. Only the
operator reads the authority's key. Pods mount the certificate's Secret as they would one from ``spec.tls``.
"""

from __future__ import annotations

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.manifest.server import Tls
from pgherd.desired.annotations import inherited_annotations
from pgherd.desired.context import Context
from pgherd.desired.labels import full_labels
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import ServiceRole, authority_secret, certificate_secret, pooler_name, service_name
from pgherd.desired.owners import child_metadata
from pgherd.desired.poolers.settings import poolers
from pgherd.facts.certificates import AUTHORITIES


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
    """Names under which clients inside Kubernetes reach members and poolers; the first one is the primary's."""
    roles = (ServiceRole.MASTER, ServiceRole.REPLICA)
    services = [*(service_name(ctx, role) for role in roles), *(pooler_name(ctx, role) for role in poolers(ctx))]
    domain = ctx.config.kubernetes.cluster_domain
    ends = ("", f".{ctx.namespace}", f".{ctx.namespace}.svc", f".{ctx.namespace}.svc.{domain}")
    return tuple(f"{service}{end}" for service in services for end in ends)


def desired_certificate_secret(ctx: Context) -> Manifest:
    """Return the certificate's Secret without data, which is generated on creation."""
    return _secret(ctx, certificate_secret(ctx.name), "kubernetes.io/tls")


def desired_authority_secret(ctx: Context) -> Manifest:
    """Return the authority's Secret without data."""
    return _secret(ctx, authority_secret(ctx.name), "kubernetes.io/tls")


def _secret(ctx: Context, name: str, kind: str) -> Manifest:
    metadata = child_metadata(ctx, name, labels=full_labels(ctx), annotations=inherited_annotations(ctx))
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": kind}
