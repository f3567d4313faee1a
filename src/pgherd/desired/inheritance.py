"""Finds out what an existing cluster keeps, and puts it into the context.

Invariant: adoption changes nothing that runs. While the StatefulSet is the Zalando operator's, the inheritance is read
from the objects, never from a release's defaults. It is recorded when they are adopted, and read from the record after
that. A field of the manifest always takes precedence.

Invariant: the first object of a new cluster has a record. So a cluster without one is older, and is migrated.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

import msgspec

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import ServiceRole, backup_job_names, pooler_name, service_name
from pgherd.desired.patroni.spilo_configuration import INITDB_DEFAULTS
from pgherd.desired.pods.bootstrap_environment import IRSA_VARIABLES
from pgherd.desired.pods.sidecars import command_digest
from pgherd.desired.pods.store import BOOTSTRAP_LABELS
from pgherd.desired.poolers.auth_type import AUTH_TYPE
from pgherd.desired.poolers.settings import pooler_section, poolers
from pgherd.facts.objects.services import Service
from pgherd.facts.objects.view import View, fields
from pgherd.facts.objects.workloads import CronJob, Deployment, StatefulSet
from pgherd.facts.observed import Observed
from pgherd.facts.records.inheritance import (
    NOTHING_INHERITED,
    EarlierDefault,
    Inheritance,
    Kept,
    KeptOption,
    record_with_defaults,
    recorded_inheritance,
)
from pgherd.facts.recovery_review import recovery_reports
from pgjobs.keys import TAKEN_OVER
from pgjobs.member_settings import KEPT_DEFAULTS

_MEMBER_AMOUNTS = {
    "postgres_pod_resources.default_cpu_request": ("requests", "cpu", "100m"),
    "postgres_pod_resources.default_memory_request": ("requests", "memory", "100Mi"),
    "postgres_pod_resources.default_cpu_limit": ("limits", "cpu", "1"),
    "postgres_pod_resources.default_memory_limit": ("limits", "memory", "500Mi"),
    "postgres_pod_resources.min_cpu_limit": ("limits", "cpu", "250m"),
    "postgres_pod_resources.min_memory_limit": ("limits", "memory", "250Mi"),
}
_POOLER_AMOUNTS = {
    "connection_pooler.connection_pooler_default_cpu_request": ("requests", "cpu", "500m"),
    "connection_pooler.connection_pooler_default_memory_request": ("requests", "memory", "100Mi"),
    "connection_pooler.connection_pooler_default_cpu_limit": ("limits", "cpu", "1"),
    "connection_pooler.connection_pooler_default_memory_limit": ("limits", "memory", "100Mi"),
}
"""Release 1.10 uses these amounts if the configuration has none."""
_DATABASE_IMAGE = "docker_image"
_POOLER_IMAGE = "connection_pooler.connection_pooler_image"
_BACKUP_IMAGE = "logical_backup.logical_backup_docker_image"
_LOAD_BALANCER = "load_balancer."


def with_inheritance(observed: Observed, ctx: Context) -> Context:
    """Return the context with the inheritance, and with the kept values in its configuration."""
    inherited = _from_objects(observed, ctx) if _is_being_adopted(observed) else _recorded(observed)
    if Kept.OPTIONS.is_given_up(ctx.annotations):
        inherited = msgspec.structs.replace(inherited, options={})
    if Kept.TEMPLATE.is_given_up(ctx.annotations):
        inherited = Inheritance(
            is_recorded=inherited.is_recorded,
            options=inherited.options,
            pooler_has_auth_type=inherited.pooler_has_auth_type,
        )
    earlier = _earlier_defaults(observed, ctx)
    inherited = msgspec.structs.replace(inherited, defaults=earlier.defaults, recovered_at=earlier.recovered_at)
    kept = {
        path: option.value
        for path, option in inherited.options.items()
        if _configured(ctx.config, path) == option.instead_of and not _is_in_manifest(ctx, path)
    }
    return replace(ctx, inherited=inherited, kept_options=kept, config=ctx.config.with_values(kept))


def has_inheritance(observed: Observed) -> bool:
    """True if the cluster has a record of its adoption, or is about to get one."""
    return _is_being_adopted(observed) or _recorded(observed).is_recorded


def _carriers(observed: Observed) -> list[View]:
    return [view for view in (observed.statefulset, observed.child("Service", observed.key.name)) if view is not None]


def _is_being_adopted(observed: Observed) -> bool:
    """True also after a return to the Zalando operator, if that has rewritten the StatefulSet."""
    if observed.statefulset is not None and observed.statefulset.metadata.adoptable:
        return True
    carriers = [view.metadata for view in _carriers(observed)]
    return any(one.adoptable for one in carriers) and not any(TAKEN_OVER in one.annotations for one in carriers)


def _recorded(observed: Observed) -> Inheritance:
    records = (view.metadata.annotations.get(TAKEN_OVER) for view in _carriers(observed))
    return next((recorded_inheritance(text) for text in records if text), NOTHING_INHERITED)


def _earlier_defaults(observed: Observed, ctx: Context) -> Inheritance:
    """Return a record with the earlier defaults. A recreated cluster takes them from its claims or its backup."""
    if _is_being_adopted(observed):
        return Inheritance(defaults=tuple(EarlierDefault))
    carriers = _carriers(observed)
    record = record_with_defaults(view.metadata.annotations for view in carriers or observed.claims.values())
    if record.defaults is None:
        return Inheritance(defaults=_migrated(ctx) if carriers else ())
    report = next((one for one in recovery_reports(observed) if KEPT_DEFAULTS in one), None)
    if report is None or record.defaults or record.recovered_at:
        return record
    found = report[KEPT_DEFAULTS] if isinstance(report[KEPT_DEFAULTS], list) else _migrated(ctx)
    # The recovered members have started with a certificate.
    defaults = tuple(str(one) for one in found if one != EarlierDefault.NO_CERTIFICATE)
    return Inheritance(defaults=defaults, recovered_at=str(report.get("at")))


def _migrated(ctx: Context) -> tuple[str, ...]:
    """Return what a cluster keeps that 0.4.0 or an earlier version has created or adopted."""
    if ctx.taken_over:
        return tuple(EarlierDefault)
    patroni = ctx.postgresql.spec.patroni
    # The strict mode had no effect there. Now it would stop the writes whenever the replica is away.
    would_be_strict = patroni is not None and patroni.synchronous_mode_strict and patroni.synchronous_mode is None
    is_kept = {
        EarlierDefault.ASYNCHRONOUS: would_be_strict,
        EarlierDefault.NO_CERTIFICATE: True,
        EarlierDefault.TRANSACTION_POOLING: bool(poolers(ctx)),
    }
    return tuple(default for default, keeps in is_kept.items() if keeps)


def _from_objects(observed: Observed, ctx: Context) -> Inheritance:
    members = _containers(observed.statefulset)
    variables = _variables(members)
    bootstrap = _bootstrap(variables.get("SPILO_CONFIGURATION", ""))
    users = _users(bootstrap)
    deployed = [_containers(observed.child("Deployment", pooler_name(ctx, role))) for role in ServiceRole]
    configured = _configured(ctx.config, _POOLER_IMAGE)
    pooler = min(filter(None, deployed), key=lambda one: one[0]["image"] != configured, default=[])
    jobs = (observed.child("CronJob", name) for name in backup_job_names(ctx.name, ctx.config))
    job = next(filter(None, jobs), None)
    workloads = {_DATABASE_IMAGE: members, _POOLER_IMAGE: pooler, _BACKUP_IMAGE: _containers(job)}
    present: dict[str, str | bool] = {path: found[0]["image"] for path, found in workloads.items() if found}
    present |= _load_balancers(observed, ctx)
    if users:
        present |= {**_built_in(ctx, _MEMBER_AMOUNTS, members), **_built_in(ctx, _POOLER_AMOUNTS, pooler)}
    has_budgets = bool(ctx.config.kubernetes.enable_pod_disruption_budget)
    return Inheritance(
        is_recorded=True,
        options={
            path: KeptOption(value, _configured(ctx.config, path))
            for path, value in present.items()
            if value != (_configured(ctx.config, path) or False) and not _is_in_manifest(ctx, path)
        },
        auth_host=_auth_host(ctx, bootstrap),
        bootstrap_users=users,
        lacks_bootstrap_labels=has_budgets and bool(members) and BOOTSTRAP_LABELS not in variables,
        variables={name: variables[name] for name in IRSA_VARIABLES if variables.get(name) and _has_irsa(ctx)},
        ignored_commands=dict(_ignored_commands(ctx, members)),
        pooler_has_auth_type=AUTH_TYPE in _variables(pooler),
        backup_image_without_user=_image_without_user(job, observed.statefulset),
    )


def _pod(workload: View | None) -> Manifest:
    template: Manifest = {}
    if isinstance(workload, CronJob):
        template = fields(workload.spec).get("jobTemplate", {}).get("spec", {}).get("template", {})
    elif isinstance(workload, StatefulSet | Deployment):
        template = fields(workload.spec.template)
    return template.get("spec") or {}


def _containers(workload: View | None) -> list[Manifest]:
    return [container for container in _pod(workload).get("containers") or () if container.get("image")]


def _variables(containers: list[Manifest]) -> dict[str, str]:
    return {entry["name"]: entry.get("value", "") for first in containers[:1] for entry in first.get("env") or ()}


def _bootstrap(text: str) -> Manifest:
    try:
        return dict(json.loads(text)["bootstrap"])
    except (ValueError, LookupError, TypeError):
        return {}


def _users(bootstrap: Manifest) -> dict[str, dict[str, str | list[str]]]:
    """Return ``bootstrap.users``, unless it has a password, which no release writes there."""
    try:
        users = msgspec.convert(bootstrap.get("users") or {}, dict[str, dict[str, str | list[str]]])
    except msgspec.ValidationError:
        return {}
    return {} if any(user.get("password") for user in users.values()) else users


def _auth_host(ctx: Context, bootstrap: Manifest) -> str:
    patroni = ctx.postgresql.spec.patroni
    if patroni is not None and "auth-host" in (patroni.initdb or {}):
        return ""
    options = (option for option in bootstrap.get("initdb") or () if isinstance(option, Mapping))
    method = next((str(option["auth-host"]) for option in options if "auth-host" in option), "")
    return "" if method == INITDB_DEFAULTS["auth-host"] else method


def _has_irsa(ctx: Context) -> bool:
    return bool(ctx.config.aws_or_gcp.irsa_role_arn)


def _ignored_commands(ctx: Context, members: list[Manifest]) -> Iterator[tuple[str, str]]:
    without_command = {container["name"] for container in members if not container.get("command")}
    for index, sidecar in enumerate(ctx.postgresql.spec.sidecars or ()):
        name = sidecar.name or f"sidecar-{index}"
        if sidecar.command and name in without_command:
            yield name, command_digest(sidecar.command)


def _image_without_user(job: View | None, members: StatefulSet | None) -> str:
    is_left_out = _pod(members).get("securityContext") and not _pod(job).get("securityContext")
    return next((str(container["image"]) for container in _containers(job) if is_left_out), "")


def _load_balancers(observed: Observed, ctx: Context) -> dict[str, str | bool]:
    """Return the options as the Services show them. Their defaults differ between releases."""
    names = {role.value: service_name(ctx, role) for role in ServiceRole}
    names |= {f"{role.value}_pooler": pooler_name(ctx, role) for role in ServiceRole}
    services = {subject: observed.child("Service", name) for subject, name in names.items()}
    return {
        f"{_LOAD_BALANCER}enable_{subject}_load_balancer": service.spec.type == "LoadBalancer"
        for subject, service in services.items()
        if isinstance(service, Service) and service.spec.type != "NodePort"
    }


def _built_in(
    ctx: Context, amounts: Mapping[str, tuple[str, str, str]], containers: list[Manifest]
) -> dict[str, str | bool]:
    """Return the built-in amounts that the containers have, for options without a value."""
    found: dict[str, str | bool] = {}
    for path, (kind, resource, amount) in amounts.items():
        present = [(container.get("resources") or {}).get(kind, {}).get(resource) for container in containers]
        if amount in present and None not in present and not _configured(ctx.config, path):
            found[path] = amount
    return found


def _is_in_manifest(ctx: Context, path: str) -> bool:
    """True if a field of the manifest replaces the option."""
    spec = ctx.postgresql.spec
    if path.startswith(_LOAD_BALANCER):
        return getattr(spec, path.removeprefix(_LOAD_BALANCER), None) is not None
    return bool({_DATABASE_IMAGE: spec.docker_image, _POOLER_IMAGE: pooler_section(ctx).docker_image}.get(path))


def _configured(config: OperatorConfiguration, path: str) -> Any:
    section, _, key = path.rpartition(".")
    return getattr(getattr(config, section, None) if section else config, key, None)
