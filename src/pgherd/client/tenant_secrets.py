"""Points to the Secret of a tenant. It is in the tenant's namespace, and not among the cluster's own Secrets."""

from __future__ import annotations

from contextlib import suppress

from pgherd.client.session import ReadingSession
from pgherd.errors import Forbidden, NotFound
from pgherd.facts.objects.tenants import tenant_with
from pgherd.kube.resources import POSTGRES_DATABASES, POSTGRESQLS


async def tenant_hint(session: ReadingSession, cluster: str, name: str, key: str) -> str:
    """Say which tenant has the database or login ``name``, and how to read this key of its Secret; empty if none."""
    resource = await session.kube.get(POSTGRESQLS.at(session.namespace, cluster))
    tenant = tenant_with(resource, name)
    if tenant is None:
        return ""
    with suppress(Forbidden, NotFound):
        request = await session.kube.get(POSTGRES_DATABASES.at(tenant.namespace, tenant.name))
        if secret := request.status.secret:
            read = f"kubectl get secret {secret} -n {tenant.namespace} -o jsonpath='{{.data.{key}}}' | base64 -d"
            return f"{tenant.ownership}, which has the Secret {secret}. To fix: {read}"
    return f"{tenant.ownership}. To fix: read the Secret that this names: {tenant.lookup}"
