"""Writes the status and the events of ``PostgresDatabase`` objects, and the lists in a cluster's status."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import msgspec

from pgherd.errors import Conflict, NotFound
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.shared_objects import ObjectReference
from pgherd.facts.objects.tenants import DatabaseRequest, RequestStatus
from pgherd.facts.objects.view import Part, View
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.events import NORMAL, WARNING, Recorder
from pgherd.kube.resources import POSTGRES_DATABASES, POSTGRESQLS, Resource
from pgherd.plan.tenants.status import STALLED
from pgherd.plan.tenants.steps import CreateClosedDatabase, TakeSpare, TenantStep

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
        if request is not None and isinstance(step, CreateClosedDatabase | TakeSpare) and step.is_lost:
            successor = "copied from its template again" if isinstance(step, TakeSpare) else "created empty"
            problem = f"database {record.database} no longer exists, and is {successor}"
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

    async def write_list(self, cluster: PostgresqlResource, name: str, entries: Sequence[Part]) -> None:
        """Replace the list ``name`` in a cluster's status."""
        patch = {"status": {name: msgspec.to_builtins(entries) or None}}
        with suppress(NotFound):
            await self.kube.patch(POSTGRESQLS.at(*cluster.key), patch, subresource="status")

    def tell(self, clusters: Iterable[Key], reason: str, message: str, *, is_warning: bool = False) -> None:
        """Record an event on each of the clusters that exists."""
        for cluster in filter(None, (self.caches.get(POSTGRESQLS, *key) for key in clusters)):
            self.recorder.record(_reference(POSTGRESQLS, cluster), WARNING if is_warning else NORMAL, reason, message)

    def _warn(self, request: DatabaseRequest, reason: str, message: str) -> None:
        self.recorder.record(_reference(POSTGRES_DATABASES, request), WARNING, reason, message)


def _reference(resource: Resource[Any], view: View) -> ObjectReference:
    namespace, name = view.key
    return ObjectReference(
        api_version=resource.api_version, kind=resource.kind, namespace=namespace, name=name, uid=view.metadata.uid
    )
