"""The ``PostgresOperation`` resource: an action that takes several passes, and its result."""

from __future__ import annotations

from enum import StrEnum
from typing import Literal

from pydantic import Field

from pgherd.api.base import ApiModel
from pgherd.api.types import Int32

GROUP = "pgherd.io"
VERSION = "v1alpha1"
KIND = "PostgresOperation"
PLURAL = "postgresoperations"


Action = Literal[
    "Switchover",
    "Failover",
    "Restart",
    "Reload",
    "Rebuild",
    "Pause",
    "Resume",
    "Upgrade",
    "Revert",
    "Confirm",
    "Rotate",
    "Backup",
    "Promote",
    "Demote",
    "Move",
    "Restore",
    "Import",
    "Export",
]


class Phase(StrEnum):
    """Phase of an operation, named as for pods."""

    PENDING = "Pending"
    RUNNING = "Running"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"


class PostgresOperationSpec(ApiModel):
    """The requested operation. Only ``approved`` changes after creation."""

    cluster: str
    """Name of the `postgresql` resource, in the same namespace."""
    action: Action
    """Action to perform. `Switchover` makes a replica the primary. `Failover` promotes a member when there is no
    leader. `Restart` and `Reload` apply to PostgreSQL on one member or all. `Rebuild` reinitializes a replica. `Pause`
    and `Resume` turn Patroni's maintenance mode on and off. `Upgrade` is created by the operator when
    `spec.postgresql.version` is raised. `Restore` performs point-in-time recovery in place. `Revert` returns to the
    data kept from before an upgrade or restore, and `Confirm` deletes that data. `Rotate` changes the password of one
    role, or of all roles with rotation. `Backup` takes a full base backup. `Promote` and `Demote` force a cluster to
    accept writes or to follow `spec.standby`, even if the check of its source fails or the source is unreachable.
    `Move` gives each member a new volume with the class and size in the manifest. The operator creates `Import` and
    `Export` for `spec.import` and `spec.export`.
    """
    arguments: dict[str, str] | None = None
    """`to`: the new leader (`Switchover`, `Failover`). `member`: the target member (`Rebuild`; `Restart` and `Reload`
    default to all). `role`: the role that gets a new password (`Rotate`). For `Upgrade`: `to` is the version,
    `strategy` = `logical` replicates to the new version before switching, `check` = `true` only runs the checks, and
    `wayBack` = `false` keeps no previous data for a rollback. For `Restore`: `at` is the point in time, such as
    `2026-12-31T14:05:00Z`, and `check` works as for `Upgrade`.
    """
    approved: bool | None = None
    """If `false`, the operation waits until this is set to `true`. If absent, no approval is needed."""
    starting_deadline_seconds: Int32 | None = Field(default=None, alias="startingDeadlineSeconds")
    """The operation fails unless it starts within this many seconds of its creation. If absent, it waits forever."""
