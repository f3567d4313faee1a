"""Names of the child objects (spec objects 1.1). They never change: clients, archives and volumes depend on them."""

from __future__ import annotations

import hashlib
from enum import StrEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pgherd.api.configuration.operator_configuration import OperatorConfiguration
    from pgherd.desired.context import Context


#: Longest name of a CronJob: the controller appends 11 characters for each Job.
_CRONJOB_NAME_LIMIT = 52


class ServiceRole(StrEnum):
    """The two roles of a member, as label values."""

    MASTER = "master"
    REPLICA = "replica"


def expand(template: str, **values: str) -> str:
    """Replace every ``{placeholder}`` literally; an unknown placeholder stays as it is.

    A value is never expanded again, whatever braces it holds.
    """
    parts = template.split("{")
    expanded = [parts[0]]
    for part in parts[1:]:
        placeholder, brace, text = part.partition("}")
        has_value = brace and placeholder in values
        expanded.append(values[placeholder] + text if has_value else "{" + part)
    return "".join(expanded)


def service_name(ctx: Context, role: ServiceRole) -> str:
    return ctx.name if role is ServiceRole.MASTER else f"{ctx.name}-repl"


def additional_service_name(ctx: Context, suffix: str) -> str:
    return f"{ctx.name}-{suffix}"


def secret_name(ctx: Context, role: str, cluster: str | None = None) -> str:
    """Name of the Secret of a database role, of this cluster or of the one that is named (a clone's source)."""
    return expand(
        ctx.config.kubernetes.secret_name_template,
        username=role.replace("_", "-"),
        cluster=cluster or ctx.name,
        tprkind="postgresql",
        tprgroup="acid.zalan.do",
    )


def superuser_secret(ctx: Context) -> str:
    return secret_name(ctx, ctx.config.users.super_username)


def primary_budget_name(cluster: str, config: OperatorConfiguration) -> str:
    return expand(config.kubernetes.pdb_name_format, cluster=cluster)


def replica_budget_name(cluster: str) -> str:
    return f"{cluster}-repl"


def critical_budget_name(cluster: str) -> str:
    return f"postgres-{cluster}-critical-op-pdb"


def pooler_name(ctx: Context, role: ServiceRole) -> str:
    return f"{ctx.name}-pooler" if role is ServiceRole.MASTER else f"{ctx.name}-pooler-repl"


def pooler_auth_secret(ctx: Context, role: ServiceRole) -> str:
    return f"{pooler_name(ctx, role)}-u"


def certificate_secret(cluster: str) -> str:
    """Name of the Secret with the certificate that pgherd issues."""
    return f"{cluster}-certificate"


def client_certificate_secret(cluster: str, role: str) -> str:
    return f"{role.replace('_', '-')}.{cluster}.certificate"


def authority_secret(cluster: str) -> str:
    """Name of the Secret with the cluster's certificate authority."""
    return f"{cluster}-authority"


def backup_job_name(ctx: Context) -> str:
    """Name of the CronJob of logical backups. One that exists under its previous name keeps it."""
    names = backup_job_names(ctx.name, ctx.config)
    return names[-1] if ctx.has_legacy_backup_job else names[0]


def backup_job_names(cluster: str, config: OperatorConfiguration) -> tuple[str, str]:
    """The name of a new CronJob, and the previous one, which clusters with long names could share."""
    name = f"{config.logical_backup.logical_backup_job_prefix}{cluster}"
    previous = name[:_CRONJOB_NAME_LIMIT].rstrip("-")
    if previous == name:
        return name, name
    return f"{name[: _CRONJOB_NAME_LIMIT - 9].rstrip('-')}-{_digest(cluster)}", previous


def proof_job_name(cluster: str) -> str:
    name = f"{cluster}-backup-proof"
    if len(name) <= _CRONJOB_NAME_LIMIT:
        return name
    return f"{cluster[: _CRONJOB_NAME_LIMIT - 22]}-{_digest(cluster)}-backup-proof"


def _digest(cluster: str) -> str:
    """Return the suffix that keeps truncated names unique."""
    return hashlib.sha256(cluster.encode()).hexdigest()[:8]
