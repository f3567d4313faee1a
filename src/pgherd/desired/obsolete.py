"""Objects of features that are switched off, to be deleted where they exist.

The planner finds them by name, so they are deleted even if the feature was disabled while no operator ran (spec objects
Q22). The Secret of the pooler role is deleted with the last pooler, as in the Zalando operator (spec objects 9.6), so a
later pooler gets a new password. Secrets of other roles are kept.
"""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.desired.backup_proof import is_proved
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.labels import LOGICAL_BACKUP, Labels, base_labels
from pgherd.desired.names import (
    ServiceRole,
    backup_job_name,
    pooler_auth_secret,
    pooler_name,
    proof_job_name,
    secret_name,
)
from pgherd.desired.poolers.settings import pooler_user, poolers, runs_beside_postgresql


@dataclass(frozen=True)
class Obsolete:
    """One object in the namespace of the resource. ``labels`` tell ours from an unrelated object of the same name."""

    kind: str
    name: str
    labels: Labels


def obsolete_children(ctx: Context) -> tuple[Obsolete, ...]:
    """Return the objects in the order of deletion: dependents first."""
    pooler_roles = poolers(ctx)
    pooler_labels = {**base_labels(ctx), "application": "db-connection-pooler"}
    obsolete = [
        Obsolete(kind, name, pooler_labels)
        for role in ServiceRole
        if role not in pooler_roles
        for kind, name in (
            ("Service", pooler_name(ctx, role)),
            ("Deployment", pooler_name(ctx, role)),
            ("PodDisruptionBudget", pooler_name(ctx, role)),
            ("Secret", pooler_auth_secret(ctx, role)),
        )
    ]
    obsolete += [
        Obsolete(kind, pooler_name(ctx, role), pooler_labels)
        for role in pooler_roles
        if runs_beside_postgresql(ctx) and pooler_name(ctx, role) in ctx.sidecar_services
        for kind in ("Deployment", "PodDisruptionBudget")
    ]
    role = secret_name(ctx, pooler_user(ctx))
    if not pooler_roles and all(
        (secret.namespace, secret.name) != (ctx.namespace, role) for secret in role_secrets(ctx)
    ):
        named = pooler_user(ctx) == "pooler"  # then it looks like the other objects of poolers
        obsolete.append(Obsolete("Secret", role, pooler_labels if named else base_labels(ctx)))
    if not ctx.postgresql.spec.enable_logical_backup:
        backup = {**base_labels(ctx), "application": LOGICAL_BACKUP}
        obsolete.insert(0, Obsolete("CronJob", backup_job_name(ctx), backup))
    if not is_proved(ctx):
        proof = {**base_labels(ctx), "application": "pgherd-backup-proof"}
        obsolete.insert(0, Obsolete("CronJob", proof_job_name(ctx.name), proof))
    return tuple(obsolete)
