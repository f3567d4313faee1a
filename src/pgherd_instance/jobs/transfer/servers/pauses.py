"""Records for how long a database took no writes on either side, in each attempt to move them.

A pause begins and ends in the commits that close and open a fence, so its record outlives the worker. The record moves
with the writes. The two servers' clocks are never compared.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from msgspec.structs import replace

from pgherd_instance.jobs.transfer.decision import Decision
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.jobs.transfer.servers.state import Pause


def begin(database: Database, move: Decision) -> None:
    """Start a pause. Call it in the transaction that closes the fence."""
    database.state.pauses.set([*database.state.pauses.get(), Pause(move=move, since=_clock(database))])


def end(database: Database) -> None:
    """End the current pause, if there is one. Call it in the transaction that opens the fence."""
    recorded = database.state.pauses.get()
    if any(pause.since is not None for pause in recorded):
        now = _clock(database)
        database.state.pauses.set([_continued(pause, now, since=None) for pause in recorded])


def hand_over(link: Link) -> None:
    """Copy the record to the side that takes over. The current pause continues there, by that side's clock."""
    at_target, at_source = _clock(link.target), _clock(link.source)
    link.target.state.pauses.set(
        [_continued(one, at_source, since=at_target) for one in link.source.state.pauses.get()]
    )


def note(databases: Iterable[Database], move: Decision) -> str:
    """Describe the longest total pause of these databases. Empty if an earlier release has moved the writes."""
    attempts = ([pause.seconds for pause in one.state.pauses.get() if pause.move is move] for one in databases)
    if not (longest := max(attempts, key=sum, default=[])):
        return ""
    repeated = f", in {len(longest)} attempts" if len(longest) > 1 else ""
    return f"; writes paused for at most {math.ceil(sum(longest) * 10) / 10:.1f} s at the servers{repeated}"


def _continued(pause: Pause, now: float, *, since: float | None) -> Pause:
    """Count a running pause up to ``now``, and let it run again from ``since``. An ended pause stays as it is."""
    if pause.since is None:
        return pause
    return replace(pause, seconds=pause.seconds + max(0.0, now - pause.since), since=since)


def _clock(database: Database) -> float:
    return float(database.value("SELECT extract(epoch FROM clock_timestamp())"))
