"""The Secret of a ``PostgresDatabase``.

Invariant: only ``password`` decides anything. All other keys are derived, so editing them reaches no other role.

The Secret has the label that the operator watches, with an empty value. So it is cached, but is no cluster's child: no
release of the operator deletes it with a cluster, or takes it for the Secret of a manifest's role.
"""

from __future__ import annotations

from pgherd.api.manifest.postgres_database import API_VERSION, KIND
from pgherd.desired.databases.connection_keys import POOLER, connection_values
from pgherd.desired.databases.uri_variants import VARIANTS
from pgherd.desired.manifest import Manifest
from pgherd.desired.tenants.tenant import Tenant
from pgherd.facts.certificates import AUTHORITIES
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgjobs.keys import SECRET_TENANT

USUAL_KEYS = frozenset(
    {"username", "password", "dbname", AUTHORITIES}
    | {prefix + key for prefix in ("", POOLER) for key in connection_values("", "", "", "")}
)


def belongs_to(secret: SecretObject, tenant: Tenant) -> bool:
    """True if the Secret was written for an object of this name, and has no other controller."""
    controllers = [(one.kind, one.name) for one in secret.metadata.owner_references if one.controller]
    if controllers:
        return controllers == [(KIND, tenant.record.owner.name)]
    return secret.metadata.annotations.get(SECRET_TENANT) == str(tenant.record.owner)


def secret_metadata(tenant: Tenant) -> Manifest:
    request = tenant.request.metadata
    owner = {"apiVersion": API_VERSION, "kind": KIND, "name": request.name, "uid": request.uid, "controller": True}
    return {
        "name": tenant.manifest.secret_name,
        "namespace": request.namespace,
        "labels": {tenant.offer.watched_label: ""},
        "annotations": {SECRET_TENANT: str(tenant.record.owner)},
        "ownerReferences": [owner],
    }


def secret_data(tenant: Tenant, password: Secret, live: SecretObject | None) -> dict[str, Secret]:
    """Return all keys. An entry of ``secretKeys`` is left out if the cluster lacks its source."""
    offer, record = tenant.offer, tenant.record
    values = {"username": record.role, "password": password.reveal(), "dbname": record.database}
    for prefix, host in offer.hosts.items():
        for key, value in connection_values(host, record.database, record.role, password.reveal()).items():
            if offer.authorities is not None or key not in VARIANTS or not VARIANTS[key].verifies:
                values[prefix + key] = value
    data = {key: Secret(value) for key, value in values.items()}
    if offer.authorities:
        data[AUTHORITIES] = Secret(offer.authorities)
    elif offer.authorities is not None and live is not None and AUTHORITIES in live.data:
        data[AUTHORITIES] = live.data[AUTHORITIES]
    further = tenant.manifest.spec.secret_keys or {}
    return data | {key: data[source] for key, source in further.items() if source in data}
