"""Selects the clusters of a command by name, by label, or in all namespaces."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from pgherd.client.session import ReadingSession
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRESQLS


@dataclass(frozen=True)
class ClusterSelection:
    """Without ``names``, all clusters that match ``labels``. A name may have the form NAMESPACE/NAME."""

    names: Sequence[str] = ()
    everywhere: bool = False
    labels: str = ""

    async def read(self, session: ReadingSession) -> list[dict[str, Any]]:
        """Return the resources. Raises PgherdError if a named one does not exist."""
        if self.names:
            places = (name.rpartition("/") for name in self.names)
            return [await find(session.in_namespace(own or session.namespace), name) for own, _, name in places]
        selection = Selection("" if self.everywhere else session.namespace, self.labels)
        found = await session.kube.list(POSTGRESQLS.whole(), selection)
        return sorted(found, key=lambda cluster: (cluster["metadata"]["namespace"], cluster["metadata"]["name"]))

    async def require(self, session: ReadingSession) -> list[dict[str, Any]]:
        """Also raises PgherdError if nothing is selected, because a misspelled label must not look like success."""
        if clusters := await self.read(session):
            return clusters
        raise PgherdError(f"{self.describe_absence(session)}. To list all clusters: pgherd get -A")

    def describe_absence(self, session: ReadingSession) -> str:
        matching = f" with the labels {self.labels}" if self.labels else ""
        return f"no clusters{matching} {'anywhere' if self.everywhere else f'in namespace {session.namespace}'}"
