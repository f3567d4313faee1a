"""Label sets (spec objects 1.2). Selectors use :func:`base_labels` only, because selectors cannot be changed."""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.desired.names import ServiceRole, pooler_name

Labels = dict[str, str]

LOGICAL_BACKUP = "spilo-logical-backup"
"""Value of the label ``application`` of the CronJob that makes dumps, of its Jobs and of their pods."""
BACKUP_PROOF = "pgherd-backup-proof"
"""The same for restore tests."""


def base_labels(ctx: Context) -> Labels:
    """``BASE``: what selects the objects of a cluster."""
    return {**ctx.config.kubernetes.cluster_labels, ctx.config.kubernetes.cluster_name_label: ctx.name}


def full_labels(ctx: Context) -> Labels:
    """``FULL``: the labels of most objects. ``team`` is set even if it is empty."""
    inherited = {key: ctx.labels[key] for key in ctx.config.kubernetes.inherited_labels if key in ctx.labels}
    return {**base_labels(ctx), "team": ctx.team, **inherited}


def with_role(ctx: Context, labels: Labels, role: ServiceRole) -> Labels:
    """``ROLE(set, r)``."""
    return {**labels, ctx.config.kubernetes.pod_role_label: role.value}


def pooler_selector(ctx: Context, role: ServiceRole) -> Labels:
    """``POOLER(r)``."""
    return {**base_labels(ctx), "application": "db-connection-pooler", "connection-pooler": pooler_name(ctx, role)}


def pooler_labels(ctx: Context, role: ServiceRole) -> Labels:
    """``POOLERX(r)``."""
    return with_role(
        ctx,
        {**full_labels(ctx), "application": "db-connection-pooler", "connection-pooler": pooler_name(ctx, role)},
        role,
    )


def backup_labels(ctx: Context) -> Labels:
    """``BACKUP``."""
    return {**full_labels(ctx), "application": LOGICAL_BACKUP}


def proof_labels(ctx: Context) -> Labels:
    """Labels of the backup verification job and its pods, distinct from those of members."""
    return {**full_labels(ctx), "application": BACKUP_PROOF}


def overwritten_selector_labels(ctx: Context) -> Labels:
    """Inherited labels that would replace a selector label by another value: no StatefulSet may (spec objects Q5)."""
    labels = full_labels(ctx)
    return {key: labels[key] for key, value in base_labels(ctx).items() if labels[key] != value}
