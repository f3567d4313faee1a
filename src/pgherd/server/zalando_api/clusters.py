"""The cluster, team and database responses of the Zalando API."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from pgherd.controllers.postgresql import Controller
from pgherd.desired.names import critical_budget_name, primary_budget_name
from pgherd.errors import NotFound
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource, read_status
from pgherd.facts.objects.view import fields
from pgherd.facts.redaction import redacted
from pgherd.history.ledger import Entry, Origin
from pgherd.kube.client import Kube
from pgherd.kube.resources import DISRUPTION_BUDGETS, ENDPOINTS, POSTGRESQLS, SERVICES, STATEFUL_SETS, Ref
from pgherd.observe.history import read_history
from pgherd.server.zalando_api.times import go_time


@dataclass(frozen=True)
class Clusters:
    """The clusters that this operator manages."""

    controller: Controller
    kube: Kube

    def resources(self) -> Iterator[PostgresqlResource]:
        """Ordered by namespace and name."""
        caches = self.controller.observer.caches
        for key in caches.clusters():
            resource = caches.get(POSTGRESQLS, *key)
            if resource is not None and self.controller.is_managed(resource):
                yield resource

    def resource(self, key: Key) -> PostgresqlResource:
        """Raises NotFound."""
        resource = self.controller.observer.caches.get(POSTGRESQLS, *key)
        if resource is None or not self.controller.is_managed(resource):
            raise NotFound(f"there is no cluster {key}")
        return resource

    def teams(self) -> dict[str, list[str]]:
        """Team in lower case → names of clusters."""
        teams: dict[str, list[str]] = {}
        for resource in self.resources():
            teams.setdefault(team_of(resource).lower(), []).append(resource.metadata.name)
        return teams

    def team(self, name: str) -> list[str]:
        """Raises NotFound for a team without clusters."""
        names = self.teams().get(name.lower())
        if names is None:
            raise NotFound(f"team {name} has no clusters")
        return names

    def databases(self) -> dict[str, list[str]]:
        """Name of a cluster → databases of its manifest; those without any are left out."""
        databases = {resource.metadata.name: fields(resource.spec).get("databases") for resource in self.resources()}
        return {name: sorted(named) for name, named in databases.items() if named}

    async def changes(self, key: Key, *, busy: bool) -> list[dict[str, Any]]:
        """Return the completed manifest changes, oldest first.

        A change without client impact stays open in the history until the next one, so the last entry counts as
        complete unless the cluster is ``busy``.
        """
        entries = await read_history(self.kube, key)
        if busy and entries and entries[-1].ended is None:
            entries = entries[:-1]
        return [
            {"EventTime": go_time(cause.at or entry.began), "ProcessTime": go_time(_end(entry)), "Diff": diff}
            for entry in entries
            for cause in entry.causes
            if cause.origin is Origin.MANIFEST and (diff := [str(change) for change in cause.changes])
        ]

    async def objects(self, resource: PostgresqlResource) -> dict[str, Any]:
        """The Kubernetes objects that the Zalando operator shows, as they are now; None for one that is not there."""
        config, (namespace, name) = self.controller.configuration(), resource.key
        refs: dict[str, Ref[Any]] = {
            "MasterService": SERVICES.at(namespace, name),
            "ReplicaService": SERVICES.at(namespace, f"{name}-repl"),
            "StatefulSet": STATEFUL_SETS.at(namespace, name),
            "PrimaryPodDisruptionBudget": DISRUPTION_BUDGETS.at(namespace, primary_budget_name(name, config)),
            "CriticalOpPodDisruptionBudget": DISRUPTION_BUDGETS.at(namespace, critical_budget_name(name)),
        }
        if not config.kubernetes_use_configmaps:
            refs["MasterEndpoint"] = ENDPOINTS.at(namespace, name)
            refs["ReplicaEndpoint"] = ENDPOINTS.at(namespace, f"{name}-repl")
        shown = await asyncio.gather(*map(self._object, refs.values()))
        return {"MasterEndpoint": None, "ReplicaEndpoint": None, **dict(zip(refs, shown, strict=True))}

    async def _object(self, ref: Ref[Any]) -> Any:
        """Fetch an object, redacted and without ``managedFields``."""
        manifest = await self.kube.find(ref.resource.whole().at(ref.namespace, ref.name))
        if manifest is None:
            return None
        metadata = {key: value for key, value in manifest["metadata"].items() if key != "managedFields"}
        return redacted({**manifest, "metadata": metadata})


def _end(entry: Entry) -> datetime:
    """Return the end time or, if none is recorded, the start of the last step."""
    return entry.ended or max((step.began for step in entry.steps), default=entry.began)


def team_of(resource: PostgresqlResource) -> str:
    """Return ``spec.teamId``."""
    return str(fields(resource.spec).get("teamId") or "")


def error_of(resource: PostgresqlResource) -> Any:
    """Return the cluster's error message, or an empty object as the Zalando operator does."""
    for condition in read_status(resource).get("conditions") or ():
        if (condition.get("type"), condition.get("status")) in (("ConfigurationValid", "False"), ("Degraded", "True")):
            return condition.get("message", "")
    return {}
