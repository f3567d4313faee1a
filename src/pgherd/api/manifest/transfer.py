"""An import from any PostgreSQL server, or an export to one."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import AfterValidator, Field

from pgherd.api.base import ApiModel, Schema
from pgherd.api.types import P_WAL_AMOUNT, WalAmount, matching

P_ADDRESS = r"^[-.:a-zA-Z0-9_\[\]]+:[0-9]{1,5}$"
P_SECRET = r"^[a-z0-9][-.a-z0-9]*$"
P_SCHEMA, P_TABLE, P_DIFFERENCE = r"^.+$", r"^.+\..+$", r"^[-.:_a-zA-Z0-9]+$"
Address = Annotated[
    str,
    AfterValidator(matching(P_ADDRESS, "HOST:PORT", "write it like db.example.org:5432")),
    Schema({"pattern": P_ADDRESS}),
]
Rate = Annotated[
    str,
    AfterValidator(matching(P_WAL_AMOUNT, "a number of bytes per second", "write it like 20Mi")),
    Schema({"pattern": P_WAL_AMOUNT}),
]
SecretName = Annotated[
    str,
    AfterValidator(matching(P_SECRET, "the name of a Secret", "name a Secret in this namespace")),
    Schema({"pattern": P_SECRET}),
]
SchemaName = Annotated[
    str,
    AfterValidator(matching(P_SCHEMA, "the name of a schema", "write it like audit")),
    Schema({"pattern": P_SCHEMA}),
]
TableName = Annotated[
    str,
    AfterValidator(matching(P_TABLE, "SCHEMA.TABLE", "write it like public.sessions")),
    Schema({"pattern": P_TABLE}),
]
DifferenceId = Annotated[
    str,
    AfterValidator(matching(P_DIFFERENCE, "the id of a difference", "copy it from the list of differences")),
    Schema({"pattern": P_DIFFERENCE}),
]


class Transfer(ApiModel):
    """Moves running databases. Removing the section cancels the move before the switch, and confirms it afterwards."""

    secret_name: SecretName = Field(alias="secretName")
    """Secret whose key `url` connects to the other server: `postgresql://USER:PASSWORD@HOST:PORT/DATABASE`. Keep it
    until the operation has ended.
    """
    accepted: list[DifferenceId] | None = None
    """IDs of the differences between source and target that you accept. Any other difference prevents the switch. The
    status of the operation lists them."""
    address: Address | None = None
    """`HOST:PORT` at which the other server reaches this cluster's primary. An export needs it, and so does the way
    back of an import.
    """
    databases: list[str] | None = None
    """Databases to move, each as `NAME` or `SOURCE=TARGET`. The default is the database in the URL of an import, or
    else all except `postgres`.
    """
    exclude_schemas: list[SchemaName] | None = Field(default=None, alias="excludeSchemas")
    """Schemas that stay behind, in every moved database."""
    exclude_tables: list[TableName] | None = Field(default=None, alias="excludeTables")
    """Tables that stay behind, each as `SCHEMA.TABLE`, in every moved database."""
    max_rate: Rate | None = Field(default=None, alias="maxRate")
    """Bytes per second that the copy and the comparison read from the source, such as `20Mi`. By default, there is no
    limit. It does not apply while writes are stopped, or to a table whose copy began without any limit.
    """
    max_retained_wal: WalAmount | None = Field(default=None, alias="maxRetainedWal")
    """WAL that the source may retain, by default `10Gi`. At half of it, no further table or index starts. Beyond it,
    the slot is dropped to free the source's disk, and the copy pauses until this value changes.
    """
    method: Literal["logical", "dump"] | None = None
    """`logical` (default) replicates while clients write. `dump` needs no replication, and stops writes for the whole
    copy.
    """
    stage: Literal["follow", "switch", "back", "confirm"] | None = None
    """`follow` (default) copies, compares and keeps replicating. `switch` then moves the writes to the target. After
    that, `back` returns them to the source, and `confirm` ends the replication.
    """
    way_back: bool | None = Field(default=None, alias="wayBack")
    """Replicate to the source after the switch, so that `back` loses no row."""
