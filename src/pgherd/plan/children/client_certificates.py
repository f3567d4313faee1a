"""Issues and renews the certificates of roles, and deletes those that the manifest no longer lists."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.databases.client_certificates import client_certificates, desired_client_secret
from pgherd.desired.databases.connection_keys import default_database
from pgherd.desired.names import client_certificate_secret
from pgherd.plan.children.obsolete import plan_unlisted
from pgherd.plan.children.server_certificate import plan_certificate
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step
from pgjobs.keys import CLIENT_CERTIFICATE


def plan_client_certificates(cluster: Cluster) -> Iterator[Step | Blocked]:
    ctx = cluster.context
    for certificate in client_certificates(ctx).certificates:
        secret = certificate.secret
        made_for = (secret.role, default_database(ctx, secret))
        yield from plan_certificate(cluster, desired_client_secret(ctx, secret), made_for, secret.role)
    listed = {client_certificate_secret(ctx.name, role) for role in ctx.postgresql.spec.client_certificates or ()}
    yield from plan_unlisted(cluster, "Secret", CLIENT_CERTIFICATE, listed)
