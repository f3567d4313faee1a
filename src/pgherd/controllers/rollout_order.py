"""Lets a cluster begin an operator change only after the clusters of earlier rollout groups have finished it.

Invariant: the evidence is a pass of each earlier cluster that began after the later one asked, and that found it
healthy with nothing left to roll out. An older pass may not have seen the change. Nothing is stored, because a new
leader asks again.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.rollout_slots import skip_advice
from pgherd.fields.rollout_groups import rollout_place
from pgherd.kube.caches import Caches
from pgherd.kube.queue import Priority, Queue
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.keys import ROLLOUT_GROUP


class _Request(NamedTuple):
    asked_at: float
    config: OperatorConfiguration


@dataclass
class RolloutOrder:
    """The order of the clusters that ``is_managed`` selects. Times are those of ``time.monotonic``."""

    caches: Caches
    queue: Queue[Key]
    is_managed: Callable[[PostgresqlResource], bool]
    _grouped: set[Key] = field(default_factory=set)
    """Clusters with the label, so that a pass need not scan all clusters."""
    _requests: dict[Key, _Request] = field(default_factory=dict)
    _finished_at: dict[Key, float] = field(default_factory=dict)
    """The start of each cluster's last pass, if that found it finished."""

    @property
    def has_groups(self) -> bool:
        return bool(self._grouped)

    def wait_reason(self, resource: PostgresqlResource) -> str:
        """Name the first group that has not finished since this cluster asked; empty if there is none."""
        if (request := self._requests.get(resource.key)) is None:
            return ""
        for earlier in self._before(resource):
            if self._finished_at.get(earlier.key, 0.0) < request.asked_at:
                goal = f"of rollout group {_group(earlier)} must finish the operator change and be healthy first"
                return f"{earlier.key} {goal}{skip_advice(resource.key.name)}"
        return ""

    def admits(self, resource: PostgresqlResource, config: OperatorConfiguration) -> bool:
        """True if the cluster may begin. The first call for a configuration asks the earlier clusters."""
        earlier, request = self._before(resource), self._requests.get(resource.key)
        if earlier and (request is None or request.config is not config):
            self._requests[resource.key] = _Request(time.monotonic(), config)
            for one in earlier:
                self.queue.add(one.key, Priority.RESYNC)
        return not self.wait_reason(resource)

    def withdraw(self, key: Key) -> None:
        """Forget the request of a cluster that has begun, or has nothing to begin."""
        self._requests.pop(key, None)

    def note_pass(self, key: Key, began_at: float, *, has_finished: bool) -> None:
        """Record a pass, and wake the clusters for which it is the first evidence."""
        previous = self._finished_at.pop(key, 0.0)
        if has_finished and key in self._grouped:
            self._finished_at[key] = began_at
            for waiting, request in self._requests.items():
                if previous < request.asked_at <= began_at:
                    self.queue.add(waiting, Priority.RESYNC)

    def on_change(self, old: PostgresqlResource | None, new: PostgresqlResource | None) -> None:
        """Follow the labels. Each change of a group can end a wait."""
        if new is not None and _group(new):
            self._grouped.add(new.key)
        elif old is not None:
            self._grouped.discard(old.key)
            self._finished_at.pop(old.key, None)
        if new is None and old is not None:
            self.withdraw(old.key)
        if _group(old) != _group(new):
            for waiting in self._requests:
                self.queue.add(waiting, Priority.RESYNC)

    def _before(self, resource: PostgresqlResource) -> list[PostgresqlResource]:
        """Return the clusters of earlier groups, in order."""
        own = rollout_place(resource.metadata.labels)
        grouped = filter(None, (self.caches.get(POSTGRESQLS, *key) for key in sorted(self._grouped)))
        earlier = (one for one in grouped if self.is_managed(one) and rollout_place(one.metadata.labels) < own)
        return sorted(earlier, key=lambda one: rollout_place(one.metadata.labels))


def _group(resource: PostgresqlResource | None) -> str:
    return resource.metadata.labels.get(ROLLOUT_GROUP, "") if resource is not None else ""
