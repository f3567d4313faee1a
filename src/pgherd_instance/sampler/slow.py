"""``pgherd-slow AT SECONDS``: print this member's report as JSON. It reads only files, so it needs no server.

``AT`` is a Unix timestamp, or ``now``. ``SECONDS`` is the length of the period to show. ``pgherd-slow incidents``
prints a report that has only the incidents.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence

import msgspec

from pgdiagnosis.report import NEAR, Report, nearest, report
from pgdiagnosis.usual import usual
from pgherd_instance.postgres import connection
from pgherd_instance.sampler import crowding, files
from pgherd_instance.sampler.history import settled
from pgherd_instance.sampler.store import HOUR, Store
from pgherd_instance.system.errors import InstanceError
from pgjobs import READ_SAMPLES, Request


def own_store() -> Store:
    """Return the store of this pod."""
    return Store(files.lasting_directory(connection.data()), files.recent_directory(connection.patroni_file()))


def main(arguments: Sequence[str]) -> int:
    """Print the report. Raises InstanceError for invalid arguments."""
    match arguments:
        case ["incidents"]:
            given = {}
        case [at, seconds] if (at == "now" or at.isdecimal()) and seconds.isdecimal():
            given = {"seconds": int(seconds)} | ({} if at == "now" else {"at": int(at)})
        case _:
            raise InstanceError("usage: pgherd-slow now|TIMESTAMP SECONDS, or pgherd-slow incidents")
    sys.stdout.buffer.write(msgspec.json.encode(answer(Request(kind=READ_SAMPLES, arguments=given))))
    return 0


def answer(request: Request) -> Report:
    """Describe the ``seconds`` around the time ``at``, by default now. Without arguments, report only the incidents."""
    store, now, given = own_store(), time.time(), request.arguments
    if given:
        found = read(store, float(given.get("at", now)), float(given["seconds"]), now)
    else:
        found = Report(incidents=tuple(store.incidents()))
    found.crowding = crowding.read(store.lasting)
    return found


def read(store: Store, at: float, seconds: float, now: float) -> Report:
    """Describe the time ``at``. The period has it in the middle, but ends no later than ``now``."""
    end = min(now, at + max(NEAR, seconds / 2))
    start = min(end - seconds, at - NEAR)
    frames = store.frames(min(start, at - HOUR), end)
    frame = nearest(frames, at)
    earlier = [*store.inherited(at), *settled(frames, frame.start)] if frame else []
    before = frame and usual(earlier, store.same_hours(at), primary=frame.state.primary)
    incidents = [incident for incident in store.incidents() if incident.until > start and incident.began < end]
    return report([frame for frame in frames if frame.end > start], before, incidents, at)
