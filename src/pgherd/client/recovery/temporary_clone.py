"""Builds the manifest of a temporary clone and estimates the cost of restoring it.

The clone is an ordinary single-member cluster with ``spec.clone``. An annotation sets its expiry, its sessions are
read-only by default, and it does not archive.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from pgarchive.history import Generation
from pgarchive.locate import locate
from pgherd.api.manifest.names import name_of_copy
from pgherd.client.objects import Object, at_path
from pgherd.client.recovery import sizes
from pgherd.client.recovery.archive import ArchiveContent
from pgherd.client.recovery.location import Location
from pgherd.client.recovery.restore import beside, restore_manifest
from pgherd.client.recovery.timestamps import RecoveryTime
from pgherd.errors import PgherdError
from pgjobs.keys import CLONE_LIFETIME, CLONE_UNTIL
from pgjobs.remote_access import CLEAR_PASSWORDS
from pgjobs.values import format_time

DEFAULT_TTL = timedelta(hours=2)
OMITTED_FIELDS = frozenset(
    {
        # Roles and databases come from the restored data.
        "databases", "grants", "preparedDatabases", "removal", "streams", "users", "usersIgnoringSecretRotation",
        "usersWithInPlaceSecretRotation", "usersWithSecretRotation", "import", "export", "databaseOptions",
        "userOptions",
        # Client access.
        "allowedSourceRanges", "connectionPooler", "enableConnectionPooler", "enableMasterLoadBalancer",
        "enableMasterNodePort", "enableMasterPoolerLoadBalancer", "enableMasterPoolerNodePort",
        "enableReplicaConnectionPooler", "enableReplicaLoadBalancer", "enableReplicaNodePort",
        "enableReplicaPoolerLoadBalancer", "enableReplicaPoolerNodePort", "enableServerCertificate", "masterNodePort",
        "masterPoolerNodePort", "masterServiceAnnotations", "replicaLoadBalancer", "replicaNodePort",
        "replicaPoolerNodePort", "replicaServiceAnnotations", "serviceAnnotations", "useLoadBalancer",
        "clientCertificates",
        # Features of long-lived clusters with several members.
        "enableBackupProof", "enableLogicalBackup", "fastFailover", "hibernated", "livenessProbe",
        "logicalBackupRetention", "logicalBackupSchedule", "maintenanceWindows", "patroni", "sidecars", "standby",
        "maxReplicaLag", "spreadMembers", "synchronousTimeoutSeconds", "topologySpreadConstraints",
        "deletionProtection",
    }
)  # fmt: skip
"""Fields that neither the data nor the pod needs. All others are copied, including fields added in the future."""
LOGIN_FIELDS = (
    "users", "databases", "databaseOptions", "preparedDatabases", "enableServerCertificate", "clientCertificates",
    "userOptions",
)  # fmt: skip
"""The omitted fields that give applications their Secrets."""
READ_ONLY = "default_transaction_read_only"
NOT_ARCHIVED = {"name": "PGHERD_ARCHIVE", "value": "false"}
SWITCHED_OFF = ("enableBackupProof", "enableMasterLoadBalancer", "enableReplicaLoadBalancer")
"""Features to disable explicitly, because the operator's configuration may enable them for all clusters."""


@dataclass(frozen=True)
class RestoreCost:
    """Cost of a restore. ``seconds`` is the duration of the backup's test restore, if there was one."""

    stored: int
    data: int
    replayed: timedelta
    seconds: int | None = None


def default_clone_name(cluster: str) -> str:
    """Default name of a cluster's temporary clone."""
    return name_of_copy(cluster, "-look")


def clone_manifest(
    source: Object, timestamp: RecoveryTime | None, name: str, until: datetime, location: Location | None = None
) -> dict[str, Any]:
    """Build the manifest of a clone that expires at ``until``, plus the time that its restore takes.

    Without a ``timestamp``, it copies the running source.
    """
    if timestamp is not None:
        manifest = restore_manifest(source, timestamp, name, location)
    else:
        manifest = beside(source, name, location)
        manifest["spec"]["clone"] = {"cluster": source["metadata"]["name"]}
    manifest["metadata"].setdefault("annotations", {}).update(expiry_annotations(until, is_ready=False))
    spec = {key: value for key, value in manifest["spec"].items() if key not in OMITTED_FIELDS}
    server = spec["postgresql"]
    spec["postgresql"] = {**server, "parameters": {**(server.get("parameters") or {}), READ_ONLY: "on"}}
    others = [entry for entry in spec.get("env") or () if entry["name"] != NOT_ARCHIVED["name"]]
    spec["env"] = [*others, NOT_ARCHIVED]
    if rules := at_path(source, ".spec.patroni.pg_hba"):
        spec["patroni"] = {"pg_hba": rules}
    return {**manifest, "spec": {**spec, **dict.fromkeys(SWITCHED_OFF, False)}}


def writable(manifest: Object) -> dict[str, Any]:
    """Return the clone's manifest with sessions that may write."""
    spec, server = manifest["spec"], manifest["spec"]["postgresql"]
    parameters = {**server["parameters"], READ_ONLY: "off"}
    return {**manifest, "spec": {**spec, "postgresql": {**server, "parameters": parameters}}}


def with_logins(manifest: Object, source: Object) -> dict[str, Any]:
    """Declare the source's roles in a writable clone. Each gets a new password, and all other passwords are removed."""
    copied = beside(source, manifest["metadata"]["name"])["spec"]
    logins = {field: copied[field] for field in LOGIN_FIELDS if field in copied}
    env = [*manifest["spec"]["env"], {"name": CLEAR_PASSWORDS, "value": "true"}]
    return {**manifest, "spec": {**manifest["spec"], **logins, "env": env}}


def require_refreshable(clone: Object, source: str) -> None:
    """Raise PgherdError unless this is a writable temporary clone of the source. The operator checks its volumes."""
    origin = at_path(clone, ".spec.clone.cluster")
    if CLONE_UNTIL not in (clone["metadata"].get("annotations") or {}) or not origin:
        problem = "is not a temporary clone"
    elif origin != source:
        problem = f"is a clone of {origin}, not of {source}"
    elif not is_writable(clone):
        problem = "is a read-only clone"
    else:
        return
    name = clone["metadata"]["name"]
    raise PgherdError(f"{name} {problem}, so --refresh does not replace it. To fix: choose another name with --as")


def is_writable(clone: Object) -> bool:
    return bool((clone["spec"]["postgresql"].get("parameters") or {}).get(READ_ONLY) != "on")


def expiry_annotations(until: datetime, *, is_ready: bool) -> dict[str, str]:
    """Return the annotations of a clone that is to live for as long as it is from now to ``until``."""
    seconds = max(0, round((until - datetime.now(UTC)).total_seconds()))
    return {CLONE_UNTIL: format_time(until)} | ({} if is_ready else {CLONE_LIFETIME: str(seconds)})


def restore_cost(content: ArchiveContent, timestamp: datetime) -> RestoreCost | None:
    """Estimate the cost of a restore. None if no backup of the data that served at that time precedes it."""
    served = locate(content.history, timestamp) if content.history and content.history.switches else None
    before = [
        backup
        for backup in content.backups
        if datetime.fromisoformat(backup["finished"]) <= timestamp
        and (served is None or (isinstance(served, Generation) and served.identifier == backup["systemIdentifier"]))
    ]
    if not before:
        return None
    newest = max(before, key=lambda backup: datetime.fromisoformat(backup["finished"]))
    proof = newest.get("proof") or {}
    return RestoreCost(
        stored=sum(backup["compressedSize"] or 0 for backup in sizes.chain(newest, content.backups)),
        data=sizes.data_size(newest, content.backups),
        replayed=timestamp - datetime.fromisoformat(newest["finished"]),
        seconds=proof.get("seconds") if not proof.get("problem") else None,
    )
