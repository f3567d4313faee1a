"""Selects the clusters of a command by name, by label, or in all namespaces."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Any, TypeVar

from pgherd.cli import output
from pgherd.client.objects import Object
from pgherd.client.refusals import explained
from pgherd.client.session import ReadingSession
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.fields.rollout_groups import RolloutPlace, rollout_place
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRESQLS

S = TypeVar("S", bound=ReadingSession)
T = TypeVar("T")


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


def rollout_groups(clusters: Iterable[Object]) -> list[list[Key]]:
    """Return the clusters by rollout group, the first group first."""

    def place(metadata: Object) -> RolloutPlace:
        return rollout_place(metadata.get("labels"))

    ordered = sorted((cluster["metadata"] for cluster in clusters), key=place)
    return [[Key(one["namespace"], one["name"]) for one in group] for _, group in groupby(ordered, place)]


async def show_each(
    session: S,
    selection: ClusterSelection,
    form: output.Format,
    read: Callable[[S, str], Awaitable[T]],
    render: Callable[[T], object],
) -> None:
    """Print the result for the named cluster, or else an array with those of all selected clusters.

    A cluster that cannot be read does not hide the others. It is left out, and PgherdError names it at the end.
    """
    if selection.names:
        output.result(await read(session, *selection.names), form, render)
        return
    failed = []
    with output.results(form, as_array=True) as results:
        for cluster in await selection.require(session):
            namespace, name = cluster["metadata"]["namespace"], cluster["metadata"]["name"]
            with output.about_cluster(namespace, name):
                try:
                    found = await read(session.in_namespace(namespace), name)
                except PgherdError as error:
                    output.note(f"{namespace}/{name}: {explained(error)}", style="red")
                    failed.append(f"{namespace}/{name}")
                    continue
                results.record((namespace, name), found)
                if not form.for_programs:
                    output.say(f"== {namespace}/{name}", style="bold")
                    render(found)
                    output.say()
    if failed:
        raise PgherdError(f"the result is incomplete for {', '.join(failed)}")
