"""``read-samples``: returns this member's report. It reads only files, so it needs no server."""

from __future__ import annotations

import os
import time

from pgdiagnosis.frames import Frame
from pgdiagnosis.own_statements import SUPERUSER
from pgdiagnosis.report import NEAR, Report, nearest, report, statement_report, trends
from pgdiagnosis.usual import usual
from pgherd_instance.postgres import connection
from pgherd_instance.sampler import crowding, files
from pgherd_instance.sampler.history import settled
from pgherd_instance.sampler.store import DAY, HOUR, Store
from pgherd_instance.system import supervision
from pgjobs import Request
from pgjobs.queries import SamplesArguments

SPACE_DAYS = 7
"""Days for which the trends show the use of the volume."""


def own_store() -> Store:
    """Return the store of this pod."""
    return Store(files.lasting_directory(connection.data()), files.recent_directory(supervision.patroni_file()))


def answer(request: Request) -> Report:
    """Return the report that the :class:`SamplesArguments` ask for."""
    given = request.arguments_as(SamplesArguments)
    store = own_store()
    now = time.time()
    at = now if given.at is None else float(given.at)
    seconds = float(given.seconds or 0)
    if given.trends:
        return trends(store.frames(now - seconds, now), store.hours(now - SPACE_DAYS * DAY, now))
    if given.statement is not None:
        return read_statement(store, given.statement, at, seconds, now)
    if not given.only_incidents:
        found = read(store, at, seconds, now, os.environ.get("PGUSER_SUPERUSER") or SUPERUSER)
    else:
        found = Report(incidents=tuple(store.incidents()))
    found.crowding = crowding.read(store.lasting)
    return found


def read(store: Store, at: float, seconds: float, now: float, superuser: str = SUPERUSER) -> Report:
    """Describe the time ``at``. The period has it in the middle, but ends no later than ``now``."""
    start, end = _period(at, seconds, now)
    frames, before = _frames(store, at, start, end)
    incidents = [incident for incident in store.incidents() if incident.until > start and incident.began < end]
    return report(frames, before, incidents, at, superuser)


def read_statement(store: Store, key: str, at: float, seconds: float, now: float) -> Report:
    """Describe one statement during the same period as :func:`read`."""
    return statement_report(key, *_frames(store, at, *_period(at, seconds, now)), at)


def _period(at: float, seconds: float, now: float) -> tuple[float, float]:
    end = min(now, at + max(NEAR, seconds / 2))
    return min(end - seconds, at - NEAR), end


def _frames(store: Store, at: float, start: float, end: float) -> tuple[list[Frame], Frame | None]:
    """Return the frames of the period, and what is usual at the time ``at``."""
    frames = store.frames(min(start, at - HOUR), end)
    frame = nearest(frames, at)
    earlier = [*store.inherited(at), *settled(frames, frame.start)] if frame else []
    before = frame and usual(earlier, store.same_hours(at), primary=frame.state.primary)
    return [frame for frame in frames if frame.end > start], before
