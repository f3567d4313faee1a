"""Writes the status and the events of ``PostgresDatabase`` objects, and the list of tenants in a cluster's status."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

import msgspec

from pgherd.errors import Conflict, NotFound
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.shared_objects import ObjectReference
from pgherd.facts.objects.tenants import DatabaseRequest, ListedTenant, RequestStatus
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.events import Recorder
from pgherd.kube.resources import POSTGRES_DATABASES, POSTGRESQLS
from pgherd.plan.tenants.status import STALLED
from pgherd.plan.tenants.steps import CreateClosedDatabase, TenantStep

logger = logging.getLogger(__name__)


@dataclass(frozen=True)
class TenantReporter:
    kube: Kube
    caches: Caches
    recorder: Recorder = field(repr=False)

    def announce(self, record: TenantRecord, step: TenantStep) -> None:
        """Log the start of a step, and warn if it replaces lost data."""
        logger.info("PostgresDatabase %s: %s", record.owner, step.describe())
        request = self.caches.get(POSTGRES_DATABASES, *record.owner)
        if request is not None and isinstance(step, CreateClosedDatabase) and step.is_lost:
            problem = f"database {record.database} no longer exists, and is created empty"
            self._warn(request, "DatabaseLost", f"{problem}. The cluster's owner can get its data with pgherd recover")

    async def write_status(self, request: DatabaseRequest, status: RequestStatus) -> None:
        """Write a changed status, unless the object has changed too. Its event then causes another round."""
        if status == request.status:
            return
        ref, patch = POSTGRES_DATABASES.at(*request.key), {"status": msgspec.to_builtins(status)}
        with suppress(Conflict, NotFound):
            await self.kube.patch(ref, patch, subresource="status", version=request.metadata.resource_version)
            if (stalled := status.condition(STALLED)) is not None and stalled.status == "True":
                self._warn(request, stalled.reason, stalled.message)

    async def write_list(self, cluster: PostgresqlResource, tenants: Sequence[ListedTenant]) -> None:
        patch = {"status": {"tenants": msgspec.to_builtins(tenants) or None}}
        with suppress(NotFound):
            await self.kube.patch(POSTGRESQLS.at(*cluster.key), patch, subresource="status")

    def _warn(self, request: DatabaseRequest, reason: str, message: str) -> None:
        about = ObjectReference(
            api_version=POSTGRES_DATABASES.api_version,
            kind=POSTGRES_DATABASES.kind,
            namespace=request.metadata.namespace,
            name=request.metadata.name,
            uid=request.metadata.uid,
        )
        self.recorder.record(about, "Warning", reason, message)
