"""A cluster's consent to masked copies of a database, and their rules.

The schema accepts any rules, so that a mistake stops only the refreshes, and not the management of the cluster.
"""

from __future__ import annotations

from typing import Annotated, Any

from pydantic import AfterValidator

from pgherd.api.base import ApiModel, Schema
from pgherd.api.manifest.tenants import P_OBJECT
from pgherd.api.types import WithoutNulls, matching
from pgjobs.masking.protocol import Masking

ReceiverName = Annotated[
    str,
    AfterValidator(matching(P_OBJECT, "the name of a cluster", "write NAMESPACE/NAME")),
    Schema({"pattern": P_OBJECT}),
]


class DatabaseMasking(ApiModel):
    """The rules for one database, and the clusters that may get its masked rows."""

    receivers: list[ReceiverName] | None = None
    """Clusters that may keep a template of this database, as `NAMESPACE/NAME`. Removing one drops its template and all
    of its branches.
    """
    tables: Annotated[dict[str, Any], WithoutNulls] | None = None
    """Maps `SCHEMA.TABLE` to `empty`, or to a rule for each column: `keep`, `remove`, `hash`, `email`, `name`,
    `digits`, `year`, `{value: X}` or `{sql: EXPRESSION}`. `pgherd masking` drafts them."""

    def admits(self, namespace: str, name: str) -> bool:
        return f"{namespace}/{name}" in (self.receivers or ())

    def of(self, database: str) -> Masking:
        """Return the rules as the source's pod takes them."""
        return Masking(database=database, tables=self.tables or {})
