"""Recorder of Kubernetes events, as shown by ``kubectl describe``.

Invariant: recording never affects a reconcile. :meth:`Recorder.record` neither blocks nor fails. Events are written in
the background; one that cannot be written is logged and dropped.

Identical events become one event with a count, even across restarts, because the name is a digest of the content. Each
object is limited to a burst of 25 events, then one per minute. New events with the same object and reason within one
second are merged, such as those for the three Secrets of a new cluster.

The component (``postgres-operator``), types and reasons match the Zalando operator (spec lifecycle 0.3).
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from hashlib import blake2b
from typing import Any, NoReturn

from pgherd.errors import AlreadyExists, NotFound, PgherdError
from pgherd.facts.objects.shared_objects import ObjectReference
from pgherd.kube.client import Kube
from pgherd.kube.resources import EVENTS
from pgjobs.values import format_time

logger = logging.getLogger(__name__)

COMPONENT = "postgres-operator"
NORMAL, WARNING = "Normal", "Warning"

MAX_PENDING = 1000
MAX_KNOWN = 4096
BURST = 25
INTERVAL = 60.0
BATCH_SECONDS = 1.0
"""Seconds to collect further events before writing."""
LONGEST_MESSAGE = 1024

Subject = tuple[ObjectReference, str, str]
"""The object, type and reason that merged events share."""


@dataclass(frozen=True, slots=True)
class RecordedEvent:
    """One event, without its count."""

    about: ObjectReference
    type: str
    reason: str
    message: str

    @property
    def subject(self) -> Subject:
        return self.about, self.type, self.reason

    @property
    def name(self) -> str:
        """Name of the Event object, derived from the involved object and the content."""
        content = "\0".join((self.about.uid, self.about.kind, self.type, self.reason, self.message))
        return f"{self.about.name}.{blake2b(content.encode(), digest_size=8).hexdigest()}"


class Recorder:
    """``instance`` names this process in the events."""

    def __init__(self, kube: Kube, instance: str = "") -> None:
        self._kube = kube
        self._instance = instance
        self._pending: OrderedDict[RecordedEvent, int] = OrderedDict()
        self._by_subject: dict[Subject, list[RecordedEvent]] = {}
        self._wake = asyncio.Event()
        self._counts: OrderedDict[str, int] = OrderedDict()
        self._due: OrderedDict[str, float] = OrderedDict()

    def record(self, about: ObjectReference, type_: str, reason: str, message: str) -> None:
        """Queue an event. The message must not contain secrets, and is truncated to 1,024 characters."""
        event = RecordedEvent(about, type_, reason, message[:LONGEST_MESSAGE])
        if event not in self._pending:
            if not self._allowed(about.uid or about.name):
                logger.info("event about %s/%s dropped by the rate limit: %s", about.namespace, about.name, reason)
                return
            if len(self._pending) >= MAX_PENDING:
                self._take(next(iter(self._pending)))
            self._by_subject.setdefault(event.subject, []).append(event)
        self._pending[event] = self._pending.get(event, 0) + 1
        self._wake.set()

    async def run(self) -> NoReturn:
        """Write pending events until cancelled."""
        while True:
            await self._wake.wait()
            await asyncio.sleep(BATCH_SECONDS)
            self._wake.clear()
            await self.flush()

    async def flush(self) -> None:
        """Write all pending events now. Call this before closing the connection."""
        while self._pending:
            earliest = next(iter(self._pending))
            event, times = self._joined(earliest, self._take(earliest))
            try:
                await self._write(event, times)
            except PgherdError as error:
                logger.warning("event %r of %s not written: %s", event.reason, event.about.name, error)
            except Exception:
                logger.exception("event %r of %s not written", event.reason, event.about.name)

    def _take(self, event: RecordedEvent) -> int:
        """Remove a pending event, and return how often it was recorded."""
        alike = self._by_subject[event.subject]
        alike.remove(event)
        if not alike:
            del self._by_subject[event.subject]
        return self._pending.pop(event)

    def _joined(self, earliest: RecordedEvent, times: int) -> tuple[RecordedEvent, int]:
        """Merge pending events with the same object and reason. Repeated events stay separate, to keep their count."""
        alike = [earliest] if self._is_first(earliest, times) else []
        for event in self._by_subject.get(earliest.subject, ()):
            fits = sum(len(part.message) + 2 for part in (*alike, event)) <= LONGEST_MESSAGE
            if alike and fits and self._is_first(event, self._pending[event]):
                alike.append(event)
        for event in alike[1:]:
            self._take(event)
        return (
            (replace(earliest, message="; ".join(event.message for event in alike)), 1) if alike else (earliest, times)
        )

    def _is_first(self, event: RecordedEvent, times: int) -> bool:
        return times == 1 and event.name not in self._counts

    async def _write(self, event: RecordedEvent, times: int) -> None:
        count = self._counts.get(event.name)
        try:
            if count is None:
                await self._create(event, times)
            else:
                await self._count(event, count + times)
        except AlreadyExists:
            stored = await self._kube.get(EVENTS.at(_namespace(event), event.name))
            await self._count(event, stored.count + times)
        except NotFound:
            await self._create(event, times)  # the old one expired

    async def _create(self, event: RecordedEvent, times: int) -> None:
        about = event.about
        now = _wall_clock()
        manifest: dict[str, Any] = {
            "apiVersion": EVENTS.api_version,
            "kind": EVENTS.kind,
            "metadata": {"namespace": _namespace(event), "name": event.name},
            "involvedObject": {
                "apiVersion": about.api_version,
                "kind": about.kind,
                "namespace": about.namespace,
                "name": about.name,
                "uid": about.uid,
            },
            "type": event.type,
            "reason": event.reason,
            "message": event.message,
            "source": {"component": COMPONENT},
            "reportingComponent": COMPONENT,
            "reportingInstance": self._instance,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": times,
        }
        await self._kube.create(EVENTS, manifest)
        self._remember(event, times)

    async def _count(self, event: RecordedEvent, count: int) -> None:
        ref = EVENTS.at(_namespace(event), event.name)
        await self._kube.patch(ref, {"count": count, "lastTimestamp": _wall_clock()})
        self._remember(event, count)

    def _remember(self, event: RecordedEvent, count: int) -> None:
        self._counts[event.name] = count
        self._counts.move_to_end(event.name)
        if len(self._counts) > MAX_KNOWN:
            self._counts.popitem(last=False)

    def _allowed(self, subject: str) -> bool:
        """Apply the rate limit as :mod:`pgherd.kube.budget` does, but reject instead of waiting."""
        now = asyncio.get_running_loop().time()
        due = max(self._due.get(subject, now), now)
        if due - (BURST - 1) * INTERVAL > now:
            return False
        self._due[subject] = due + INTERVAL
        self._due.move_to_end(subject)
        if len(self._due) > MAX_KNOWN:
            self._due.popitem(last=False)
        return True


def _namespace(event: RecordedEvent) -> str:
    return event.about.namespace or "default"


def _wall_clock() -> str:
    return format_time(datetime.now(UTC))
