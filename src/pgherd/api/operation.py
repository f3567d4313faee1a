"""The ``PostgresOperation`` resource: an action that takes several passes, and its result."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Literal

from pydantic import Field

from pgherd.api.base import ApiModel
from pgherd.api.types import Int32, Int64
from pgherd.fields.operation_kinds import KINDS, describe_actions, describe_arguments

GROUP = "pgherd.io"
VERSION = "v1alpha1"
KIND = "PostgresOperation"
PLURAL = "postgresoperations"
FINALIZER = f"{GROUP}/operation"
"""Keeps a deleted upgrade, restore or rollback until it is cancelled or complete."""


if TYPE_CHECKING:
    Action = str
else:
    Action = Literal[*KINDS]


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
    action: Action = Field(description=describe_actions())
    arguments: dict[str, str] | None = Field(default=None, description=describe_arguments())
    manifest_generation: Int64 | None = Field(default=None, alias="manifestGeneration")
    """The operation waits until `metadata.generation` of the `postgresql` resource has reached this number. If absent,
    it uses the newest manifest.
    """
    manifest_uid: str | None = Field(default=None, alias="manifestUid")
    """`metadata.uid` of the `postgresql` resource. The operation never starts on another resource of that name."""
    approved: bool | None = None
    """If `false`, the operation waits until this is set to `true`. If absent, no approval is needed."""
    starting_deadline_seconds: Int32 | None = Field(default=None, alias="startingDeadlineSeconds")
    """The operation fails unless it starts within this many seconds of its creation. If absent, it waits forever."""
