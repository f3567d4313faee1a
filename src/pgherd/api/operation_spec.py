"""The model of the spec of a ``PostgresOperation``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import Field

from pgherd.api.base import ApiModel
from pgherd.api.types import Int32, Int64
from pgherd.fields.operation_kinds import KINDS, describe_actions, describe_arguments

if TYPE_CHECKING:
    Action = str
else:
    Action = Literal[*KINDS]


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
