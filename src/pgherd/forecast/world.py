"""The model that a forecast runs on: one cluster as the planner sees it.

Invariant: its state follows from the initial observation and the planned steps alone. Facts that were unknown at the
start stay unknown, and the forecast reports them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

import msgspec

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster, PendingChange
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import PatroniState
from pgherd.facts.secret import Secret
from pgherd.forecast.draft import Draft
from pgherd.plan.cluster import Cluster
from pgherd.plan.context import build_context

STAND_IN = Secret("not drawn yet")
PASS = timedelta(minutes=1)
"""Minimum time by which each pass advances the model's clock, so that short waits expire."""


@dataclass
class World:
    """State of the model. Each change replaces ``observed``. ``now`` is in UTC.

    ``unreported`` maps a member to the pending changes that it will report once it loads the new configuration.
    ``last_decreases`` holds the decreases that the last leader had not applied when its pod stopped.
    """

    observed: Observed
    manifest: Postgresql
    config: OperatorConfiguration
    now: datetime
    unreported: Mapping[str, tuple[PendingChange, ...]] = field(default_factory=dict)
    last_decreases: tuple[PendingChange, ...] = ()
    made: int = 0
    _draft: Draft | None = field(default=None, init=False, repr=False)

    @contextmanager
    def one_pass(self) -> Iterator[None]:
        """Let the steps in the block share a draft. Only the last ``observed`` of the block may be kept."""
        self._draft = Draft()
        try:
            yield
        finally:
            self._draft = None

    @property
    def draft(self) -> Draft:
        """The draft of the current pass. Outside a pass, each change has its own."""
        return self._draft or Draft()

    @property
    def context(self) -> Context:
        """Input of the manifest builders. Raises ManifestError if it cannot be built."""
        return build_context(self.observed, self.manifest, self.config, lambda: STAND_IN)

    @property
    def cluster(self) -> Cluster:
        """Input of the planner."""
        return Cluster(self.observed, self.config, self.context, self.now)

    @property
    def timestamp(self) -> str:
        """``now`` as Patroni prints times."""
        return self.now.isoformat(sep=" ")

    def uid(self) -> str:
        """Return a new uid."""
        self.made += 1
        return f"forecast-{self.made}"

    def put(self, kind: str, view: View) -> None:
        """Add or replace a child object."""
        children = self.draft.with_item(self.observed.children.get(kind, {}), self._place(view), view)
        self.observed = replace(self.observed, children={**self.observed.children, kind: children})

    def remove(self, kind: str, namespace: str, name: str) -> None:
        """Remove a child object."""
        place = name if namespace in ("", self.observed.key.namespace) else f"{namespace}/{name}"
        children = self.draft.without(self.observed.children.get(kind, {}), place)
        self.observed = replace(self.observed, children={**self.observed.children, kind: children})
        self.set_patroni_state(self.observed.known_state.without(kind, place))

    def set_patroni_state(self, state: PatroniState) -> None:
        """Replace what Patroni has stored. Without a change, an unknown state stays unknown."""
        if state != self.observed.known_state:
            self.observed = replace(self.observed, patroni_state=state)

    def end_pod(self, name: str) -> None:
        """Delete a pod. A member's pod becomes terminating; any other pod disappears immediately."""
        if name not in {instance.name for instance in self.observed.instances}:
            self.remove("Pod", "", name)
        elif (pod := self.observed.child("Pod", name)) is not None:
            metadata = msgspec.structs.replace(pod.metadata, deletion_timestamp=self.now.isoformat())
            self.put("Pod", msgspec.structs.replace(pod, metadata=metadata))
        self.change_instances(
            lambda instance: replace(instance, terminating=True) if instance.name == name else instance
        )

    def change_instances(self, change: Callable[[Instance], Instance]) -> None:
        """Apply ``change`` to every instance and update Patroni's member list."""
        self.set_instances(map(change, self.observed.instances))

    def set_instances(self, instances: Iterable[Instance]) -> None:
        """Replace the instances. Their streams follow, and so does Patroni's member list if it was reachable."""
        found = tuple(sorted(instances, key=lambda instance: instance.ordinal))
        if gone := {one.name for one in self.observed.instances} - {one.name for one in found}:
            found = tuple(_without_streams(one, gone) for one in found)
        patroni = self.observed.patroni
        if isinstance(patroni, PatroniCluster):
            members = tuple(instance.member for instance in found if instance.member is not None)
            patroni = replace(patroni, members=members)
        self.observed = replace(self.observed, instances=found, patroni=patroni)

    def _place(self, view: View) -> str:
        metadata = view.metadata
        return (
            metadata.name
            if metadata.namespace in ("", self.observed.key.namespace)
            else f"{metadata.namespace}/{metadata.name}"
        )


def _without_streams(instance: Instance, gone: set[str]) -> Instance:
    """End one stream for each member that is gone. A standby cluster may stream under the same name."""
    if instance.status is None:
        return instance
    streams = Counter(instance.status.senders) - Counter((name, "streaming") for name in gone)
    return replace(instance, status=replace(instance.status, senders=tuple(streams.elements())))
