"""Possible names of a cluster's children, for callers that may get objects but not list them.

Numbered objects (pods and claims) and the Secrets of removed roles are not included.
"""

from __future__ import annotations

from collections.abc import Mapping

from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.names import (
    ServiceRole,
    additional_service_name,
    backup_job_names,
    client_certificate_secret,
    critical_budget_name,
    pooler_auth_secret,
    pooler_name,
    primary_budget_name,
    proof_job_name,
    replica_budget_name,
    secret_name,
    service_name,
)
from pgherd.desired.poolers.settings import pooler_user
from pgherd.desired.streams.event_streams import stream_object_names
from pgherd.facts.patroni_state import StateKey
from pgherd.facts.records.last_working import record_name


def known_names(ctx: Context) -> Mapping[str, tuple[str, ...]]:
    """Kind → names in the namespace of the resource, whether or not the manifest asks for them now."""
    services = tuple(service_name(ctx, role) for role in ServiceRole)
    poolers = tuple(pooler_name(ctx, role) for role in ServiceRole)
    patroni = tuple(f"{ctx.name}-{key}" for key in StateKey)
    secrets = [desired.name for desired in role_secrets(ctx) if desired.namespace == ctx.namespace]
    secrets.append(secret_name(ctx, pooler_user(ctx)))
    secrets += (client_certificate_secret(ctx.name, role) for role in ctx.postgresql.spec.client_certificates or ())
    additional = (additional_service_name(ctx, one.name) for one in ctx.postgresql.spec.additional_services or ())
    return {
        "StatefulSet": (ctx.name,),
        "Service": (*services, f"{ctx.name}-config", *poolers, *additional),
        "Endpoints": (*services, *patroni),
        "ConfigMap": patroni,
        "Secret": (*secrets, record_name(ctx.name), *(pooler_auth_secret(ctx, role) for role in ServiceRole)),
        "Deployment": poolers,
        "CronJob": (*backup_job_names(ctx.name, ctx.config), proof_job_name(ctx.name)),
        "PodDisruptionBudget": (
            primary_budget_name(ctx.name, ctx.config),
            critical_budget_name(ctx.name),
            replica_budget_name(ctx.name),
            *poolers,
        ),
        "NetworkPolicy": (ctx.name,),
        "FabricEventStream": stream_object_names(ctx),
    }
