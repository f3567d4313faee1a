"""A ``PostgresDatabase`` that its cluster has accepted."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.api.manifest.postgres_database import PostgresDatabase
from pgherd.desired.databases.contents import DesiredContents
from pgherd.desired.databases.schemas import DesiredSchemas
from pgherd.desired.tenants.offer import Offer
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.objects.tenants import DatabaseRequest


@dataclass(frozen=True)
class Tenant:
    """``record`` names the database and the login that the object has, or may take.

    A new branch takes the database ``spare``. It waits while that is empty.
    """

    request: DatabaseRequest
    manifest: PostgresDatabase
    record: TenantRecord
    offer: Offer
    spare: str | None = None

    @property
    def was_served(self) -> bool:
        """True if the object has been ready with this database."""
        return self.request.was_served(self.offer.cluster, self.record.database)

    @property
    def contents(self) -> DesiredContents:
        """The extensions and the poolers' lookup function."""
        extensions = tuple(self.manifest.spec.extensions or ())
        schemas = {self.record.database: DesiredSchemas("spec", listed_extensions=extensions)} if extensions else {}
        return DesiredContents(self.offer.lookup, schemas=schemas)
