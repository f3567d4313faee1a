"""Objects that the operator manages inside databases."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.desired.context import Context
from pgherd.desired.databases.grants import compared_grants
from pgherd.desired.databases.pooler_lookup import DesiredLookup, desired_lookup
from pgherd.desired.databases.schemas import DesiredSchemas, desired_schemas
from pgherd.desired.streams.replication import DesiredPublications, desired_publications
from pgherd.facts.databases.declared import Grant


@dataclass(frozen=True)
class DesiredContents:
    """Desired database contents. Without change data capture, ``publications`` is None and none are read."""

    lookup: DesiredLookup | None = None
    publications: Mapping[str, DesiredPublications] | None = None
    schemas: Mapping[str, DesiredSchemas] = field(default_factory=dict)
    """Schemas, privileges and extensions of each database."""
    grants: Mapping[str, frozenset[Grant]] = field(default_factory=dict)

    @property
    def grantees(self) -> frozenset[str]:
        """The roles of :attr:`grants`."""
        return frozenset(grant.role for grants in self.grants.values() for grant in grants)

    def published(self, database: str) -> frozenset[tuple[str, str]] | None:
        """Return the tables that streams need from a database, or None if publications are not managed."""
        if self.publications is None:
            return None
        return frozenset().union(*self.publications.get(database, {}).values())

    def asks_for(self, database: str) -> bool:
        """True if the operator has to connect to this database."""
        everywhere = self.lookup is not None or self.publications is not None
        return everywhere or database in self.schemas or database in self.grants


def desired_contents(ctx: Context) -> DesiredContents:
    """Return the desired contents. A lookup function with an invalid schema is omitted; the planner reports it."""
    lookup = desired_lookup(ctx)
    function = lookup if isinstance(lookup, DesiredLookup) else None
    return DesiredContents(function, desired_publications(ctx), desired_schemas(ctx), compared_grants(ctx))
