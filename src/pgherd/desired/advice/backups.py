"""Warnings about settings of backups that the pods could not use, or that do not protect."""

from __future__ import annotations

from collections.abc import Iterator

from pgarchive import protection
from pgarchive.copy.protection import missing_key
from pgarchive.system.numbers import SCHEDULE, problem, retention_days
from pgherd.api.manifest.constants import COPY
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context
from pgherd.desired.pods.archive_environment import backup_environment
from pgherd.desired.pods.environment import Environment
from pgherd.desired.pods.postgres_environment import postgres_environment
from pgherd.errors import Fault
from pgherd.fields.paths import shown

_ARCHIVES = {
    "s3": {"WAL_S3_BUCKET", "WALG_S3_PREFIX", "WALE_S3_PREFIX"},
    "gs": {"WAL_GS_BUCKET", "WAL_GCS_BUCKET", "WALG_GS_PREFIX", "WALE_GS_PREFIX"},
    "azure": {"WAL_AZ_CONTAINER", "WALG_AZ_PREFIX"},
    "file": {"WALG_FILE_PREFIX"},
}
"""Kind of store → variables that place an archive there."""
_FIELDS = {SCHEDULE: "spec.backup.schedule"}
"""Variables that come from a field whose value the schema does not check."""


def variables(ctx: Context) -> Iterator[FieldWarning]:
    """Check backup variables from the manifest and the pod environment ConfigMap."""
    own = {str(entry.get("name")): index for index, entry in enumerate(ctx.postgresql.spec.env or ())}
    environment = postgres_environment(ctx)
    fields = {entry["name"]: _FIELDS.get(entry["name"], "spec.backup") for entry in backup_environment(ctx)}
    for name in sorted(own.keys() & fields.keys()):
        fault = Fault(f"spec.env[{own[name]}].name", "is ignored: spec.backup sets it", "remove it", shown(name))
        yield FieldWarning("VariableIgnored", fault)
    names = {str(entry["name"]) for entry in environment}
    # Some protection settings are independent of the store type. They apply even if another program sets the archive.
    kinds = [kind for kind, archives in _ARCHIVES.items() if names & archives] or ["unknown"]
    yield from _ignored_directory(environment)
    for entry in environment:
        name, value = str(entry["name"]), entry.get("value")
        written = own.get(name)
        path = f"variable {name} of the pods" if written is None else f"spec.env[{written}].value"
        path = fields.get(name, path)
        if value and (error := problem(name.removeprefix(COPY), str(value))):
            fault = Fault(path, f"cannot be used for {name}", error.fix, shown(value))
            yield FieldWarning("BackupSetting", fault, skips=True)
        # No message shows the value: it may be a key.
        known = str(value) if "value" in entry else None
        refusals = (protection.problem(name, known, kind) for kind in kinds)
        if known != "" and (error := next(filter(None, refusals), None)):
            is_refused = name not in protection.WARNING_ONLY
            consequence = "nothing is archived" if is_refused else "has no effect"
            fault = Fault(path, f"{name} {error.problem}, and {consequence}", error.fix)
            yield FieldWarning("BackupSetting", fault, skips=is_refused)


def image(ctx: Context) -> Iterator[FieldWarning]:
    """Spilo ignores the variables of these fields.

    The operator's image does not count: without a configuration, ``pgherd validate`` assumes that it is Spilo.
    """
    backup, name = ctx.postgresql.spec.backup, ctx.postgresql.spec.docker_image or ""
    if backup is None or not name.rpartition("/")[2].startswith("spilo"):
        return
    fields = {"copy": backup.copy_, "recover": backup.recover, "expireEarlierVersions": backup.expire_earlier_versions}
    for field in filter(fields.get, fields):
        yield FieldWarning(
            "BackupSetting", Fault(f"spec.backup.{field}", "has no effect with Spilo", "use pgherd's image")
        )


def second_store(ctx: Context) -> Iterator[FieldWarning]:
    """The pods refuse a copy without a key. Another path in the first bucket works, but protects against little."""
    backup = ctx.postgresql.spec.backup
    if backup is None or (copy := backup.copy_) is None:
        return
    # A value from a Secret is unknown here, and counts as set.
    first = {
        str(entry["name"]): str(entry.get("value", "valueFrom" in entry or "")) for entry in postgres_environment(ctx)
    }
    of_copy = {name.removeprefix(COPY): value for name, value in first.items() if name.startswith(COPY)}
    if error := missing_key(first, of_copy):
        yield FieldWarning("BackupSetting", Fault(error.variable, error.problem, error.fix), skips=True)
    if copy.root == backup.root:
        lost, fix = "is in the bucket of the first archive, and is lost with it", "choose another provider or account"
        yield FieldWarning("BackupSetting", Fault("spec.backup.copy.destination", lost, fix, shown(copy.destination)))


def dumps(ctx: Context) -> Iterator[FieldWarning]:
    """The job only logs a retention that it cannot read."""
    retention = ctx.postgresql.spec.logical_backup_retention
    if retention and retention_days(retention) is None:
        ignored, fix = "is ignored by pgherd's image, which then keeps all dumps", "write it like 3 days or 2 weeks"
        yield FieldWarning("BackupSetting", Fault("spec.logicalBackupRetention", ignored, fix, shown(retention)))


def _ignored_directory(environment: Environment) -> Iterator[FieldWarning]:
    """An object store takes precedence over a directory, even if only the operator's configuration names it."""
    given = {str(entry["name"]) for entry in environment if entry.get("value") or "valueFrom" in entry}
    stores = sorted(name for kind, names in _ARCHIVES.items() if kind != "file" for name in names & given)
    if stores and given & _ARCHIVES["file"]:
        ignored = f"has no effect, because {stores[0]} names an object store"
        fix = f"add {stores[0]} with an empty value to spec.env"
        yield FieldWarning("BackupSetting", Fault("variable WALG_FILE_PREFIX of the pods", ignored, fix))
