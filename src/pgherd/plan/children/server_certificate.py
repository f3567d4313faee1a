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
from pgherd.facts.certificates import HOSTS, due
from pgherd.plan.apply import MISSING
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Manifest, Step

RENEWED = timedelta(days=60)
"""Age at which a certificate is renewed. It stays valid for another month, which leaves time to fix a failure."""


@dataclass(frozen=True, kw_only=True)
class MakeCertificate(Step):
    """Issue a key and a certificate for ``hosts``, signed by the cluster's CA. A missing CA is created.

    Neither manifest has content. ``exists`` is true if an earlier certificate from pgherd is replaced.
    """

    secret: Manifest = field(repr=False)
    authority: Manifest = field(repr=False)
    hosts: tuple[str, ...]
    exists: bool = False

    @property
    def subject(self) -> str:
        return f"Secret/{self.secret['metadata']['name']}"

    def describe(self) -> str:
        return f"issue a certificate for {self.hosts[0]} in {self.subject}"


def plan_server_certificate(cluster: Cluster) -> Iterator[Step | Blocked]:
    context = cluster.context
    if not makes_certificate(context.postgresql, context.config):
        return
    secret, hosts = desired_certificate_secret(context), certificate_hosts(context)
    name = secret["metadata"]["name"]
    current = cluster.observed.child("Secret", name)
    if current is not None and HOSTS not in current.metadata.annotations:
        fix = "pgherd did not create that Secret. To fix: name it in spec.tls.secretName, or delete it"
        yield Blocked(f"issue a certificate in Secret/{name}", fix)
        return
    reason = due(current.metadata.annotations, hosts, cluster.now) if current is not None else MISSING
    if reason:
        yield MakeCertificate(
            reason=reason,
            secret=secret,
            authority=desired_authority_secret(context),
            hosts=hosts,
            exists=current is not None,
        )
