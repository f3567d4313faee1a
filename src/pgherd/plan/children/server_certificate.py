"""Issues a cluster's server certificate and renews it well before it expires.

Pods pick up the changed Secret within a minute and load the certificate without a restart.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import timedelta

from pgherd.desired.server_certificate import (
    certificate_hosts,
    desired_authority_secret,
    desired_certificate_secret,
    makes_certificate,
)
from pgherd.facts.certificates import due
from pgherd.plan.apply import MISSING
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Manifest, Step
from pgjobs.keys import CERTIFICATE_HOSTS

VALID = timedelta(days=90)
RENEWED = timedelta(days=60)
"""Age at which a certificate is renewed. It stays valid for another month, which leaves time to fix a failure."""


@dataclass(frozen=True, kw_only=True)
class MakeCertificate(Step):
    """Issue a key and a certificate for ``hosts``, signed by the cluster's CA. A missing CA is created.

    With ``role``, it is that role's client certificate, and ``hosts`` only records what the Secret was made for.
    Neither manifest has a key. ``exists`` is true if an earlier certificate from pgherd is replaced.
    """

    secret: Manifest = field(repr=False)
    authority: Manifest = field(repr=False)
    hosts: tuple[str, ...]
    role: str = ""
    exists: bool = False

    @property
    def subject(self) -> str:
        return f"Secret/{self.secret['metadata']['name']}"

    def describe(self) -> str:
        return f"issue a certificate for {f'role/{self.role}' if self.role else self.hosts[0]} in {self.subject}"


def plan_server_certificate(cluster: Cluster) -> Iterator[Step | Blocked]:
    context = cluster.context
    if not makes_certificate(context.postgresql, context.config):
        return
    yield from plan_certificate(cluster, desired_certificate_secret(context), certificate_hosts(context))


def plan_certificate(
    cluster: Cluster, secret: Manifest, hosts: tuple[str, ...], role: str = ""
) -> Iterator[Step | Blocked]:
    """Issue the certificate if it is missing or due."""
    current, name = cluster.live(secret), secret["metadata"]["name"]
    if unread := cluster.observed.unread_because("Secret", cluster.context.namespace, name):
        yield Blocked(f"issue or renew the certificate in Secret/{name}", f"it cannot be read: {unread}")
        return
    if current is not None and CERTIFICATE_HOSTS not in current.metadata.annotations:
        fix = "delete it" if role else "name it in spec.tls.secretName, or delete it"
        what = f"issue a certificate in Secret/{name}"
        yield Blocked(what, f"pgherd did not create that Secret. To fix: {fix}", needs_user=True)
        return
    reason = due(current.metadata.annotations, hosts, cluster.now) if current is not None else MISSING
    if reason:
        yield MakeCertificate(
            reason=reason,
            secret=secret,
            authority=desired_authority_secret(cluster.context),
            hosts=hosts,
            role=role,
            exists=current is not None,
        )
