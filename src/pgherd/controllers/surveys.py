"""Surveys each cluster's slots and sequences in the background. The results feed the metrics and decide nothing.

The operator does this instead of the sampler, because that covers every image, and needs no second connection in a pod.

Invariants: no pass waits for a survey. A figure that was not read completely is never reported as harmless.
"""

from __future__ import annotations

import logging
import random
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from pgdiagnosis.dangers.sequence_queries import NEAR
from pgdiagnosis.dangers.slots import NOTABLE
from pgherd.controllers.current import CLUSTER
from pgherd.facts.key import Key
from pgherd.kube.queue import Queue, work
from pgherd.observe.dangers import Measurement, sequence_used_ratio, stalled_slot_bytes
from pgherd.planning.passes import PlannedPass, is_deleting
from pgherd.postgres.connection import Address

logger = logging.getLogger(__name__)

INTERVAL = 1800.0
"""Most seconds between two surveys of a cluster."""
RETRY = 10.0
WORKERS = 4
SLOTS, SEQUENCES = "slots", "sequences"
_ALARMING = {SLOTS: NOTABLE, SEQUENCES: NEAR}


class Figure(NamedTuple):
    """``value`` is None if unknown. ``failing_since`` is the Unix time of the first incomplete reading in a row."""

    value: float | None = None
    failing_since: float | None = None


class Target(NamedTuple):
    """``address`` is None while no leader can be read. The sequences of a standby cluster are its source's concern."""

    address: Address | None
    is_standby: bool


@dataclass(frozen=True)
class Surveys:
    """``figures`` holds each cluster's results by kind."""

    figures: dict[Key, dict[str, Figure]] = field(default_factory=dict)
    queue: Queue[Key] = field(default_factory=Queue, repr=False)
    targets: dict[Key, Target] = field(default_factory=dict, repr=False)

    def follow(self, planned: PlannedPass, *, access: bool) -> None:
        """Record where the cluster can be read, and survey a new leader at once.

        ``access`` is the option ``enable_database_access``.
        """
        observed, context = planned.observed, planned.context
        if not access or is_deleting(observed) or planned.desired_members == 0:
            self.evict(observed.key)
            return
        is_up = observed.leader is not None and observed.leader.is_healthy
        is_replaced = any(one.is_running and one.kind.replaces_data for one in observed.operations or ())
        target = Target(planned.database if is_up and not is_replaced else None, bool(context and context.is_standby))
        if target != self.targets.get(observed.key):
            self.targets[observed.key] = target
            self.queue.add(observed.key)

    def is_first_due(self, key: Key) -> bool:
        """True until the cluster's first survey has ended."""
        return key in self.targets and key not in self.figures

    def evict(self, key: Key) -> None:
        """The cluster is gone, hibernated, or another operator's."""
        self.targets.pop(key, None)
        self.figures.pop(key, None)

    async def run(self) -> None:
        """Work until cancelled."""
        await work(self.queue, self.survey, WORKERS)

    async def survey(self, key: Key) -> None:
        """Read one cluster, and schedule its next survey."""
        if (target := self.targets.get(key)) is None:
            return
        CLUSTER.set(key)
        kinds = (SLOTS,) if target.is_standby else (SLOTS, SEQUENCES)
        measured = {kind: await _measure(key, kind, target.address) for kind in kinds}
        if key in self.targets:
            before = self.figures.get(key, {})
            self.figures[key] = {kind: _figure(kind, measured[kind], before.get(kind, Figure())) for kind in kinds}
            self.queue.add_after(key, _pause(self.figures[key].values()))


def _pause(figures: Iterable[Figure]) -> float:
    """Double the pause after each failure. The spread separates the clusters that an operator found at its start."""
    failing = (max(RETRY, time.time() - one.failing_since) for one in figures if one.failing_since is not None)
    return min([INTERVAL * random.uniform(0.8, 1.0), *failing])


async def _measure(key: Key, kind: str, address: Address | None) -> Measurement:
    if address is None:
        return Measurement(problem="no leader can be read")
    try:
        measured = await (stalled_slot_bytes(address, key.name) if kind == SLOTS else sequence_used_ratio(address))
    except Exception as error:
        logger.exception("%s: the %s were not read for the metrics; this is a bug in pgherd", key, kind)
        return Measurement(problem=type(error).__name__)
    if measured.problem:
        logger.info("%s: not all %s were read for the metrics: %s", key, kind, measured.problem)
    return measured


def _figure(kind: str, measured: Measurement, before: Figure) -> Figure:
    """After an incomplete reading, keep only an alarming value, so that its alert neither ends nor starts again."""
    if not measured.problem:
        return Figure(measured.value)
    highest = max(measured.value, before.value or 0.0)
    return Figure(highest if highest >= _ALARMING[kind] else None, before.failing_since or time.time())
