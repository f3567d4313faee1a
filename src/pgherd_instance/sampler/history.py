"""The sampler's memory of past frames: what is usual, what has changed, and the current incident."""

from __future__ import annotations

import json
import logging
from collections import deque
from collections.abc import Sequence
from datetime import UTC, datetime

from pgdiagnosis import incidents
from pgdiagnosis.causes import Change
from pgdiagnosis.frames import Frame, merged, trimmed
from pgdiagnosis.incidents import Incident
from pgdiagnosis.report import LEAD_TIME
from pgdiagnosis.usual import usual
from pgherd_instance.sampler import files, usage
from pgherd_instance.sampler.store import HOUR, Store
from pgherd_instance.system import whole_files
from pgjobs.values import format_time

logger = logging.getLogger(__name__)

MINUTE = 55.0
"""Seconds after which pending frames are merged. A frame can be slightly shorter than ten seconds."""
LAG = 120.0
"""The last seconds do not count as usual, because a problem may have begun in them."""


class History:
    """Keeps the last hour in memory, and writes to the ``store``. A failed write loses only the file's content."""

    def __init__(self, store: Store, now: float) -> None:
        self._store = store
        self._minutes = deque(store.frames(now - HOUR, now))
        self._pending: list[Frame] = []
        self._changes = deque((change for frame in self._minutes for change in frame.changes), maxlen=100)
        self._usual: tuple[object, Frame | None] = (None, None)
        self._hour: float | None = None
        self._incident: Incident | None = None
        self._usage = usage.Publisher(store.recent)
        self._failing = False

    @property
    def last(self) -> Frame | None:
        return self._pending[-1] if self._pending else self._minutes[-1] if self._minutes else None

    def usual(self, frame: Frame) -> Frame | None:
        """Return what is usual for this frame. It is computed once a minute, except in the first one."""
        version = (frame.end // 60, frame.state.primary, len(self._pending) if not self._minutes else None)
        if self._usual[0] != version:
            earlier = [*self._store.inherited(frame.end), *settled([*self._minutes, *self._pending], frame.end)]
            self._usual = version, usual(earlier, self._store.same_hours(frame.end), primary=frame.state.primary)
        return self._usual[1]

    def changes(self, frame: Frame) -> list[Change]:
        """Return the changes that may have caused a problem in this frame."""
        since = (self._incident.began if self._incident else frame.start) - LEAD_TIME
        return [change for change in (*self._changes, *frame.changes) if change.at >= since]

    def add(self, frame: Frame) -> None:
        """Record a diagnosed frame."""
        self._changes += frame.changes
        self._incident = incidents.advance(self._incident, frame)
        try:
            self._write(trimmed(merged([frame])))
        except OSError as error:
            if not self._failing:
                logger.warning("cannot store samples: %s", error)
            self._failing = True
        else:
            self._failing = False

    def _write(self, frame: Frame) -> None:
        finished = self._finish_minutes(frame)
        incident = self._incident if self._incident and self._incident.ongoing else None
        whole_files.write(self._store.recent / files.TAG_FILE, json.dumps(tag(incident)).encode())
        self._usage.add(frame)
        self._store.write_recent(frame)
        self._store.write_incident(incident)
        for minute in finished:
            self._store.write_lasting(minute)
        # Wait until the last minute of the previous hour is written.
        if self._hour is None or (self._hour != frame.end // HOUR and not self._pending):
            self._hour = frame.end // HOUR
            self._store.tidy(frame.end)

    def _finish_minutes(self, frame: Frame) -> list[Frame]:
        """Merge the pending frames if they fill a minute. A slow frame stays on its own."""
        if incidents.is_slow(frame):
            groups, self._pending = [self._pending, [frame]], []
        elif sum(pending.seconds for pending in self._pending) + frame.seconds >= MINUTE:
            groups, self._pending = [[*self._pending, frame]], []
        else:
            groups, self._pending = [], [*self._pending, frame]
        finished = [trimmed(merged(group)) for group in groups if group]
        self._minutes += finished
        while self._minutes and self._minutes[0].end < frame.end - HOUR:
            self._minutes.popleft()
        return finished


def settled(frames: Sequence[Frame], at: float) -> list[Frame]:
    """Return the frames of the hour before ``at`` that may count as usual."""
    hour = [frame for frame in frames if at - HOUR < frame.end < at]
    return [frame for frame in hour if frame.end < at - LAG] or hour


def tag(incident: Incident | None) -> dict[str, object]:
    """Return Patroni's tag. Each change wakes the operator, so the number has one significant digit."""
    if incident is None:
        return {"sessions": 0}
    since = format_time(datetime.fromtimestamp(incident.began, UTC))
    sessions = max(1, int(float(f"{incident.sessions:.1g}")))
    return {"sessions": sessions, "cause": incident.cause, "title": incident.title[:200], "since": since}
