"""Where a new cluster gets its data from: a clone, or a standby of another (spec api 2.5.9, 2.5.10, 2.6.10)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, ClassVar, Final, Self

from pydantic import AfterValidator, model_validator

from pgherd.api.base import ApiModel, Schema
from pgherd.api.faults import DECODING, problem
from pgherd.api.types import DNS_LABEL, P_TIME, SecretText, Timestamp, Uuid, matching

P_DELAY = r"^([1-9]\d{0,3}(s|min)|[1-9]\d?h|[1-9]d|1\dd)$"
"""PostgreSQL's notation. Its limit is 24 days."""
Delay = Annotated[
    str,
    AfterValidator(matching(P_DELAY, "a delay", "write it like 90s, 30min, 4h or 2d; at most 99h or 19d")),
    Schema({"pattern": P_DELAY}),
]
P_BACKUP = r"^base_[0-9A-F]{24}[_0-9A-F]*$"
BackupName = Annotated[
    str,
    AfterValidator(matching(P_BACKUP, "the name of a backup", "copy it from pgherd backups")),
    Schema({"pattern": P_BACKUP}),
]
LATEST: Final = "latest"
P_TARGET = f"^{LATEST}$|{P_TIME}"
RecoveryTarget = Annotated[
    str,
    AfterValidator(
        matching(
            P_TARGET,
            "a time with a numeric UTC offset",
            "write for example 2026-05-04T10:00:00+00:00, or latest; a Z is refused",
        )
    ),
    Schema({"pattern": P_TARGET}),
]


class Clone(ApiModel):
    """Bootstrap from another cluster, once, when the data directory is created."""

    backup: BackupName | None = None
    """With `timestamp`: start from this backup of `pgherd backups`, not the newest sound one. Needs pgherd's image."""
    cluster: str
    """Source cluster. With `timestamp`, its archive is restored. Otherwise it must run in the same namespace. The name
    has at most 63 lower-case letters, digits and `-`. If it is empty, nothing is cloned."""
    s3_access_key_id: SecretText | None = None
    """`CLONE_AWS_ACCESS_KEY_ID`."""
    s3_endpoint: str | None = None
    """`CLONE_AWS_ENDPOINT` and `CLONE_WALE_S3_ENDPOINT`."""
    s3_force_path_style: bool | None = None
    """`CLONE_AWS_S3_FORCE_PATH_STYLE` as `1` or `0`."""
    s3_secret_access_key: SecretText | None = None
    """`CLONE_AWS_SECRET_ACCESS_KEY`. Stored in clear text in the manifest; prefer `pod_environment_secret`."""
    s3_wal_path: str | None = None
    """Full WAL path: `CLONE_WALE_S3_PREFIX`."""
    timestamp: RecoveryTarget | None = None
    """Restore from the archive up to this point in time (exclusive), with a numeric UTC offset, e.g.
    `2026-05-04T10:00:00+00:00`. `latest` restores all of the archive, and needs no `uid`. Absent: copy the running
    source.
    """
    uid: Uuid | None = None
    """UID of the source object; becomes `CLONE_WAL_BUCKET_SCOPE_SUFFIX=/<uid>` when no `s3_wal_path` is given."""

    @model_validator(mode="after")
    def _source_can_be_reached(self) -> Self:
        """A live source is reached through its Service, so its name must be a Service name (spec api 2.3, layer 2)."""
        if self.backup and not self.timestamp:
            raise problem("has a backup, but no timestamp", "add a time or latest", kind=DECODING)
        is_running_cluster = self.timestamp is None and self.cluster != ""
        if is_running_cluster and not (len(self.cluster) <= 63 and DNS_LABEL.fullmatch(self.cluster)):
            raise problem(
                "cluster is not the name of a cluster in this namespace",
                "name a running cluster (lower-case letters, digits and -, at most 63), or give a timestamp to restore"
                " from its archive",
                kind=DECODING,
            )
        return self


class Standby(ApiModel):
    """Run as a read-only copy of another primary. Give `standby_host`, or one of the WAL paths, or both."""

    schema_extra: ClassVar[Mapping[str, Any]] = {
        "anyOf": [{"required": ["s3_wal_path"]}, {"required": ["gs_wal_path"]}, {"required": ["standby_host"]}],
        "not": {"required": ["s3_wal_path", "gs_wal_path"]},
    }

    delay: Delay | None = None
    """Replay each transaction this long after its commit, such as `4h`. The cluster must have one member, whose volume
    holds the WAL of that time.
    """
    stop_at: Timestamp | None = None
    """Replay without delay up to this time (exclusive), and stop there. This restarts the standby leader. A
    promotion then discards the later WAL. Needs pgherd's image.
    """
    gs_wal_path: str | None = None
    """`STANDBY_WALE_GS_PREFIX`; only when `s3_wal_path` is empty."""
    s3_wal_path: str | None = None
    """`STANDBY_WALE_S3_PREFIX` (with `STANDBY_METHOD=STANDBY_WITH_WALE`)."""
    standby_host: str | None = None
    """Remote primary: `STANDBY_HOST` and Patroni `standby_cluster.host`."""
    standby_port: str | None = None
    """Port of the remote primary, as a string: `STANDBY_PORT`. Ignored without `standby_host`."""
    standby_primary_slot_name: str | None = None
    """Slot on the remote primary: `STANDBY_PRIMARY_SLOT_NAME`. Ignored in the pod environment without `standby_host`.
    """

    @model_validator(mode="after")
    def _one_source(self) -> Self:
        if self.s3_wal_path is not None and self.gs_wal_path is not None:
            raise problem("has two archives", "keep one of s3_wal_path and gs_wal_path")
        if self.s3_wal_path is None and self.gs_wal_path is None and self.standby_host is None:
            raise problem("names no source", "give standby_host, s3_wal_path or gs_wal_path")
        return self
