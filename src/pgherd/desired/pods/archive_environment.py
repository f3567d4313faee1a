"""The variables that ``spec.backup`` stands for.

Invariant: a cluster with its own store or Secret gets no location or credential that the operator gives to all pods. A
mixture could send its data, or another store's key, to the wrong place. Shared encryption settings still apply.
"""

from __future__ import annotations

import re

from pgherd.api.manifest.backup import Bucket, Copy
from pgherd.api.manifest.constants import COPY, LOCATION_VARIABLE
from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest
from pgherd.desired.pods.environment import Environment, variable
from pgjobs.member_settings import EXPIRE_EARLIER, RETAIN, RETAIN_IN_COPY

BUCKET = {"s3": "WAL_S3_BUCKET", "gs": "WAL_GS_BUCKET", "azure": "WAL_AZ_CONTAINER"}
ENDPOINT = {"s3": "AWS_ENDPOINT", "gs": "GCS_ENDPOINT", "azure": "AZURE_STORAGE_ENDPOINT"}
REQUIRED_KEYS = {"s3": ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "gs": ("GOOGLE_SERVICE_ACCOUNT_KEY",)}
OPTIONAL_KEYS = {
    "s3": ("AWS_SESSION_TOKEN",),
    "azure": (
        "AZURE_STORAGE_ACCESS_KEY", "AZURE_STORAGE_SAS_TOKEN", "AZURE_CLIENT_ID", "AZURE_TENANT_ID",
        "AZURE_CLIENT_SECRET",
    ),
}  # fmt: skip
COPY_SUFFIX = f"{COPY}WAL_BUCKET_SCOPE_SUFFIX"
"""Every pod with a copy has this variable."""
_GOOGLE_FILE = re.compile(r"GOOGLE_(APPLICATION_CREDENTIALS|SERVICE_ACCOUNT(_PATH)?)")
"""Credentials that would take precedence over a key of the cluster's Secret, although they have other names."""
_COPY_LOCATION = re.compile(f"{COPY}({LOCATION_VARIABLE.pattern})")


def backup_environment(ctx: Context) -> Environment:
    """Return the variables. The uid is part of the path, so a recreated cluster gets a new archive."""
    backup = ctx.postgresql.spec.backup
    if backup is None:
        return []
    values = {"BACKUP_SCHEDULE": backup.schedule, RETAIN: str(backup.retain or "")}
    environment = [variable(name, value) for name, value in values.items() if value]
    if backup.expire_earlier_versions:
        environment.append(variable(EXPIRE_EARLIER, "true"))
    if backup.recover is not None:
        environment.append(variable("PGHERD_RECOVER", str(backup.recover).lower()))
    if backup.copy_ is not None:
        environment += _copy_environment(ctx, backup.copy_)
    if not backup.destination:
        return environment
    scope = [variable("WAL_BUCKET_SCOPE_SUFFIX", f"/{ctx.uid}"), variable("WAL_BUCKET_SCOPE_PREFIX", "")]
    return [*environment, *bucket_environment(backup), *scope, *access_environment(backup)]


def with_template_retention(ctx: Context, environment: Environment) -> Environment:
    """Return the variables with the retention that the pod template keeps, if it does."""
    if (kept := ctx.template_retention) is None:
        return environment
    others = [entry for entry in environment if entry["name"] not in kept]
    return [*others, *(variable(name, value) for name, value in kept.items() if value)]


def _copy_environment(ctx: Context, copy: Copy) -> Environment:
    retention = [variable(RETAIN_IN_COPY, str(copy.retain))] if copy.retain else []
    place = [*bucket_environment(copy, COPY), variable(COPY_SUFFIX, f"/{ctx.uid}")]
    return [*place, *access_environment(copy, COPY), *retention]


def access_environment(store: Bucket, prefix: str = "") -> Environment:
    """Return the variables with a store's endpoint, region and credentials."""
    values = {ENDPOINT[store.scheme]: store.endpoint, "AWS_REGION": store.region}
    return [*(variable(prefix + name, value) for name, value in values.items() if value), *_credentials(store, prefix)]


def bucket_environment(backup: Bucket, prefix: str = "") -> Environment:
    """Return the variables that name the bucket of the pod's own archive, or with a ``prefix`` another one."""
    account = [variable(f"{prefix}AZURE_STORAGE_ACCOUNT", backup.storage_account)] if backup.storage_account else []
    return [variable(prefix + BUCKET[backup.scheme], backup.bucket), *account]


def without_replaced(ctx: Context, shared: Environment) -> Environment:
    """Return the variables for all pods, except those that this cluster's section replaces."""
    backup = ctx.postgresql.spec.backup
    if backup is not None and backup.copy_ is not None:
        shared = [entry for entry in shared if not _COPY_LOCATION.fullmatch(entry["name"])]
    if backup is None or not backup.destination:
        return shared
    patterns = (LOCATION_VARIABLE, *([_GOOGLE_FILE] if backup.secret_name else []))
    return [entry for entry in shared if not any(pattern.fullmatch(entry["name"]) for pattern in patterns)]


def _credentials(backup: Bucket, prefix: str) -> Environment:
    """An optional key takes its name even if the Secret lacks it, which keeps a shared variable of that name out."""
    keys: list[tuple[str, Manifest]] = [(key, {}) for key in REQUIRED_KEYS.get(backup.scheme, ())]
    keys += [(key, {"optional": True}) for key in OPTIONAL_KEYS.get(backup.scheme, ())]
    return [
        {"name": prefix + key, "valueFrom": {"secretKeyRef": {"name": backup.secret_name, "key": key, **optional}}}
        for key, optional in (keys if backup.secret_name else ())
    ]
