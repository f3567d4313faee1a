"""All children of a resource, in the order of creation.

Each one may use what comes before it: the master Endpoints before its service (or Kubernetes would create them),
Secrets before the pods that read them, the database before what connects to it.
"""

from __future__ import annotations

from pgherd.desired.backup_proof import desired_proof_job
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import desired_role_secret, role_secrets
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import ServiceRole
from pgherd.desired.network.additional_services import desired_additional_services
from pgherd.desired.network.disruption_budgets import (
    desired_critical_budget,
    desired_primary_budget,
    desired_replica_budget,
)
from pgherd.desired.network.endpoints import desired_master_endpoints
from pgherd.desired.network.network_policy import desired_network_policy
from pgherd.desired.network.services import desired_service
from pgherd.desired.pods.statefulset import desired_statefulset
from pgherd.desired.poolers.deployment import desired_pooler, desired_pooler_auth_secret
from pgherd.desired.poolers.settings import poolers, sidecar_poolers
from pgherd.desired.streams.event_streams import desired_event_streams


def desired_children(ctx: Context) -> tuple[Manifest, ...]:
    """Return the manifests of everything that this resource owns.

    Not among them: what all clusters of a namespace share
    (:func:`~pgherd.desired.pods.service_account.desired_shared`) and what others create and we only mark
    (:func:`~pgherd.desired.network.endpoints.desired_adopted`).

    :raises pgherd.errors.ManifestError: a field of the manifest or of the configuration cannot be used.
    :raises LookupError: the context lacks the credential of a role (see
        :func:`~pgherd.desired.databases.secrets.role_secrets`).
    """
    return (
        *_some(desired_master_endpoints(ctx)),
        desired_service(ctx, ServiceRole.MASTER),
        desired_service(ctx, ServiceRole.REPLICA),
        *(desired_role_secret(ctx, desired) for desired in role_secrets(ctx)),
        desired_primary_budget(ctx),
        desired_critical_budget(ctx),
        *_some(desired_replica_budget(ctx)),
        *((desired_network_policy(ctx),) if ctx.config.kubernetes.enable_network_policies else ()),
        *(desired_pooler_auth_secret(ctx, role) for role in sidecar_poolers(ctx)),
        desired_statefulset(ctx),
        *_some(desired_backup_job(ctx)),
        *_some(desired_proof_job(ctx)),
        *(manifest for role in poolers(ctx) for manifest in desired_pooler(ctx, role)),
        *desired_additional_services(ctx),
        *(desired_event_streams(ctx) if ctx.event_streams_installed else ()),
    )


def _some(manifest: Manifest | None) -> tuple[Manifest, ...]:
    return () if manifest is None else (manifest,)
