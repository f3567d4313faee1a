"""A look into the past as a manifest, and what it takes: for the command line and the console alike.

It is an ordinary cluster of one member with ``spec.clone``. An annotation says when it goes
(:mod:`pgherd.facts.temporary_clone`), its sessions only read unless they say otherwise, and nothing of it is archived.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from pgherd.api.manifest.names import name_of_copy
from pgherd.client.objects import Object, at_path
from pgherd.client.recovery.archive import ArchiveContent
from pgherd.client.recovery.restore import at_moment
from pgherd.facts.temporary_clone import UNTIL

USUAL = timedelta(hours=2)
LEFT_BEHIND = frozenset(
    {
        # Roles and databases are those of the moment.
        "databases", "grants", "preparedDatabases", "removal", "streams", "users", "usersIgnoringSecretRotation",
        "usersWithInPlaceSecretRotation", "usersWithSecretRotation",
        # Who reaches it, and how.
        "allowedSourceRanges", "connectionPooler", "enableConnectionPooler", "enableMasterLoadBalancer",
        "enableMasterNodePort", "enableMasterPoolerLoadBalancer", "enableMasterPoolerNodePort",
        "enableReplicaConnectionPooler", "enableReplicaLoadBalancer", "enableReplicaNodePort",
        "enableReplicaPoolerLoadBalancer", "enableReplicaPoolerNodePort", "enableServerCertificate", "masterNodePort",
        "masterPoolerNodePort", "masterServiceAnnotations", "replicaLoadBalancer", "replicaNodePort",
        "replicaPoolerNodePort", "replicaServiceAnnotations", "serviceAnnotations", "useLoadBalancer",
        # A long life with several members.
        "enableBackupProof", "enableLogicalBackup", "fastFailover", "hibernated", "livenessProbe",
        "logicalBackupRetention", "logicalBackupSchedule", "maintenanceWindows", "patroni", "sidecars", "standby",
        "topologySpreadConstraints",
    }
)  # fmt: skip
"""Fields that neither the data nor the start of a pod need. All others are copied, so that a new field is, too."""
READ_ONLY = "default_transaction_read_only"
NOT_ARCHIVED = {"name": "PGHERD_ARCHIVE", "value": "false"}
SWITCHED_OFF = ("enableBackupProof", "enableMasterLoadBalancer", "enableReplicaLoadBalancer")
"""What the operator's configuration may have on for all clusters."""


@dataclass(frozen=True)
class Effort:
    """What is read to get to a moment. ``seconds``: how long it took to restore and read the same backup, if that was
    ever done."""

    stored: int
    data: int
    replayed: timedelta
    seconds: int | None = None


def usual_name(cluster: str) -> str:
    """Of the look at a cluster's past."""
    return name_of_copy(cluster, "-look")


def look_at(source: Object, moment: datetime, name: str, until: datetime) -> dict[str, Any]:
    """The manifest. ``until``: when it goes."""
    manifest = at_moment(source, moment, name)
    manifest["metadata"]["annotations"] = {UNTIL: until.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")}
    spec = {key: value for key, value in manifest["spec"].items() if key not in LEFT_BEHIND}
    server = spec["postgresql"]
    spec["postgresql"] = {**server, "parameters": {**(server.get("parameters") or {}), READ_ONLY: "on"}}
    others = [entry for entry in spec.get("env") or () if entry["name"] != NOT_ARCHIVED["name"]]
    spec["env"] = [*others, NOT_ARCHIVED]
    if rules := at_path(source, ".spec.patroni.pg_hba"):
        spec["patroni"] = {"pg_hba": rules}
    return {**manifest, "spec": {**spec, **dict.fromkeys(SWITCHED_OFF, False)}}


def effort(content: ArchiveContent, moment: datetime) -> Effort | None:
    """None when no backup leads to the moment."""
    by_name = {backup["name"]: backup for backup in content.backups}
    before = [backup for backup in content.backups if datetime.fromisoformat(backup["finished"]) <= moment]
    if not before:
        return None
    newest = max(before, key=lambda backup: datetime.fromisoformat(backup["finished"]))
    proof = newest.get("proof") or {}
    return Effort(
        stored=sum(backup["compressedSize"] or 0 for backup in _chain(newest, by_name)),
        data=newest["uncompressedSize"] or 0,
        replayed=moment - datetime.fromisoformat(newest["finished"]),
        seconds=proof.get("seconds") if not proof.get("problem") else None,
    )


def _chain(backup: Mapping[str, Any], by_name: Mapping[str, Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
    """The backup and those that it is based on."""
    current: Mapping[str, Any] | None = backup
    while current is not None:
        yield current
        current = by_name.get(current["parent"] or "")
