"""Measures write pauses during disruptive steps, for the history and the metrics.

Only measured values are recorded, never forecasts. A step that this process did not watch from the start has none.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from pgherd.facts.key import Key
from pgherd.history import recording
from pgherd.history.ledger import Ledger, Origin, RecordedStep
from pgherd.kube.caches import Caches
from pgherd.kube.resources import PODS
from pgherd.observe.write_probe import WriteProbe
from pgherd.plan.operations.steps import Failover
from pgherd.planning.passes import PlannedPass
from pgherd.postgres.connection import Address

AT_ONCE = 8
"""Maximum concurrent measurements. Further clusters in a fleet rollout are not measured."""


@dataclass(frozen=True)
class _Measurement:
    entry: int
    step: RecordedStep
    probe: WriteProbe


@dataclass(frozen=True)
class WritePauses:
    """Runs at most one measurement per cluster. ``seconds`` holds the totals by cause."""

    caches: Caches
    seconds: dict[Key, dict[Origin, float]] = field(default_factory=dict)
    _running: dict[Key, _Measurement] = field(default_factory=dict, repr=False)

    def follow(self, planned: PlannedPass, record: Ledger) -> Ledger:
        """Record the pause of a finished step, and start measuring one that is about to pause writes."""
        key = planned.observed.key
        if (measurement := self._running.get(key)) is not None and not _goes_on(record, measurement):
            del self._running[key]
            paused = measurement.probe.stop()
            if paused is not None:
                record = recording.pause(record, measurement.entry, measurement.step, paused)
                sums, origin = self.seconds.setdefault(key, {}), _origin(record, measurement.entry)
                sums[origin] = sums.get(origin, 0.0) + paused
        entry, address = record.open, planned.database
        beginning = {recording.identity(step) for step in planned.plan.effects if step.impact.pauses_writes}
        step = (
            next((step for step in entry.steps if not step.ended and step.identity in beginning), None)
            if entry
            else None
        )
        if entry and step and address and key not in self._running and len(self._running) < AT_ONCE:
            probe = WriteProbe(lambda: list(self._members(key, address)))
            self._running[key] = _Measurement(entry.number, step, probe)
        return record

    async def wait_for_first_write(self, planned: PlannedPass) -> None:
        """Let the probe reach the primary before the step stops it. A failover has no primary to wait for."""
        measurement = self._running.get(planned.observed.key)
        if measurement and measurement.step.kind != Failover.__name__ and (primary := planned.database):
            await measurement.probe.tried(primary.host)

    def evict(self, key: Key) -> None:
        """The cluster is gone."""
        self.seconds.pop(key, None)
        if (measurement := self._running.pop(key, None)) is not None:
            measurement.probe.stop()

    def _members(self, key: Key, address: Address) -> Iterator[Address]:
        member = re.compile(rf"{re.escape(key.name)}-[0-9]+")
        for pod in self.caches.children(PODS, key):
            if pod.status.pod_ip and member.fullmatch(pod.metadata.name):
                yield replace(address, host=pod.status.pod_ip)


def _origin(record: Ledger, number: int) -> Origin:
    """The first cause of an entry."""
    causes = next((entry.causes for entry in record.entries if entry.number == number), ())
    return causes[0].origin if causes else Origin.OBSERVATION


def _goes_on(record: Ledger, measurement: _Measurement) -> bool:
    entry = record.open
    return (
        entry is not None
        and entry.number == measurement.entry
        and any(not step.ended and step.identity == measurement.step.identity for step in entry.steps)
    )
