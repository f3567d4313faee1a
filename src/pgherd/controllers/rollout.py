"""Assigns rollout slots for changes that do not come from a manifest (:mod:`pgherd.facts.rollout_slots`).

Invariant: the slot's annotation is written before the first step. The state in memory only covers that write and the
list of waiting clusters. A new leader reconciles all clusters anyway.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.controllers.rollout_order import RolloutOrder
from pgherd.errors import NotFound
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.rollout_slots import RolloutSlots, rollout_slots
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.queue import Priority, Queue
from pgherd.kube.resources import POSTGRESQLS
from pgherd.kube.store import Change
from pgherd.lanes import computed
from pgherd.plan.rollout_slots import holds_rollout, needs_rollout_slot
from pgherd.planning.passes import PlannedPass, is_deleting
from pgjobs.keys import MAINTENANCE_UNTIL, ROLLOUT_SLOT
from pgjobs.values import format_time, parse_time


@dataclass
class Rollout:
    """The rollout slots of the clusters that ``is_managed`` selects."""

    kube: Kube
    caches: Caches
    queue: Queue[Key]
    is_managed: Callable[[PostgresqlResource], bool]
    _marked: set[Key] = field(default_factory=set)
    """Clusters with the annotation, so that a pass need not scan all clusters."""
    _begun: set[Key] = field(default_factory=set)
    """Slots whose annotation is being written."""
    _waiting: dict[Key, None] = field(default_factory=dict)
    _stuck: tuple[Key, ...] = ()

    def __post_init__(self) -> None:
        self._order = RolloutOrder(self.caches, self.queue, self.is_managed)

    def rollout_wait_reason(self, resource: PostgresqlResource, config: OperatorConfiguration) -> str:
        """Why this cluster has to wait for others; empty when it need not."""
        if _goes_at_once(resource):
            return ""
        return self._order.wait_reason(resource) or self._slots().before(resource.key, config.max_updating_clusters)

    async def begin(self, planned: PlannedPass, config: OperatorConfiguration) -> bool:
        """Take a slot if the plan needs one. Returns False if a wait has begun or ended since the observation."""
        observed, resource, limit = planned.observed, planned.observed.resource, config.max_updating_clusters
        if resource is None or is_deleting(observed):
            self._waiting.pop(observed.key, None)
            return True
        if observed.rollout_wait_reason:
            if not self.rollout_wait_reason(resource, config):
                return False  # It was not in the line yet, so nothing has woken it.
            if self._order.wait_reason(resource):
                self._pass_on(observed.key)
            else:
                self._waiting[observed.key] = None
            return True
        is_ruled = (bool(limit) or self._order.has_groups) and not _goes_at_once(resource)
        needed = is_ruled and await computed(needs_rollout_slot, planned.plan)
        begins = needed and ROLLOUT_SLOT not in resource.metadata.annotations
        if (begins and not self._order.admits(resource, config)) or (
            needed and self._slots().before(observed.key, limit)
        ):
            return False
        self._order.withdraw(observed.key)
        if observed.key in self._waiting:
            del self._waiting[observed.key]
            self._wake(0 if needed else 1)
        if begins:
            self._begun.add(observed.key)
            try:
                await self._annotate(observed.key, format_time(datetime.now(UTC)))
                self._marked.add(observed.key)
            finally:
                self._begun.discard(observed.key)
        return True

    async def end(self, planned: PlannedPass, began_at: float) -> None:
        """Release the slot once all members are healthy and no steps remain. A failed change keeps it."""
        observed, plan = planned.observed, planned.plan
        has_failed = planned.context is not None and planned.context.failed_change is not None
        is_settled = not has_failed and not planned.unsettled and not any(plan.steps)
        has_finished = is_settled and planned.context is not None and not holds_rollout(plan)
        self._order.note_pass(observed.key, began_at, has_finished=has_finished)
        if observed.resource is None or ROLLOUT_SLOT not in observed.resource.metadata.annotations:
            return
        if is_settled:
            await self._annotate(observed.key, None)
        elif (stuck := self._slots().stuck) != self._stuck:
            self._stuck = stuck
            self._wake(len(self._waiting))

    def on_change(self, change: Change) -> None:
        """Wake waiting clusters when a slot is released, removed by hand, or deleted with its cluster."""
        old, new = change.old, change.new
        if change.resource is not POSTGRESQLS:
            return
        self._order.on_change(*(one if isinstance(one, PostgresqlResource) else None for one in (old, new)))
        if isinstance(new, PostgresqlResource) and ROLLOUT_SLOT in new.metadata.annotations and self.is_managed(new):
            self._marked.add(new.key)
        elif isinstance(old, PostgresqlResource) and old.key in self._marked:
            self._marked.discard(old.key)
            was_stuck, self._stuck = self._stuck, self._slots().stuck
            self._wake(1 if was_stuck == self._stuck else len(self._waiting))

    def _pass_on(self, key: Key) -> None:
        """Leave the line for a slot, so that a cluster that waits for a group never keeps that group waiting."""
        if key in self._waiting:
            del self._waiting[key]
            self._wake(1)

    def _wake(self, count: int) -> None:
        for key in list(self._waiting)[:count]:
            self.queue.add(key, Priority.RESYNC)

    def _slots(self) -> RolloutSlots:
        marked = (self.caches.get(POSTGRESQLS, *key) for key in self._marked)
        known = rollout_slots((resource for resource in marked if resource is not None), datetime.now(UTC))
        return RolloutSlots(known.under_way | self._begun, known.stuck)

    async def _annotate(self, key: Key, value: str | None) -> None:
        with suppress(NotFound):
            await self.kube.patch(POSTGRESQLS.at(*key), {"metadata": {"annotations": {ROLLOUT_SLOT: value}}})


def _goes_at_once(resource: PostgresqlResource) -> bool:
    """True if no slot is needed: the manifest changed, or the user ran ``pgherd now``."""
    until = parse_time(resource.metadata.annotations.get(MAINTENANCE_UNTIL))
    return resource.is_changing or (until is not None and datetime.now(UTC) < until)
