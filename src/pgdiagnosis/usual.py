"""Chooses the frame that the present is compared with."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from pgdiagnosis.frames import Frame, merged

DAYS = 7
ENOUGH_DAYS = 3
"""With fewer days, one bad day could be the median."""


def usual(last_hour: Sequence[Frame], same_hours: Sequence[Frame], *, primary: bool) -> Frame | None:
    """Return the usual load, or None if there is no history in this role.

    That is the median of ``same_hours``, which are the summaries of this hour on earlier days. So a report that runs
    every night is usual. A younger cluster uses the last hour without its slow minutes. A slow hour becomes usual.
    """
    complete = (frame for frame in last_hour if frame.samples and not frame.partial)
    recent = [frame for frame in complete if frame.state.primary == primary]
    days = sorted((day for day in same_hours if day.samples and day.state.primary == primary), key=lambda day: day.load)
    hour = merged([frame for frame in recent if not frame.causes] or recent) if recent else None
    if len(days) < ENOUGH_DAYS:
        return hour
    median = days[len(days) // 2]
    if hour is None:
        return median
    # A statement that was deployed today is compared with itself an hour ago.
    scale = median.seconds / hour.seconds
    newer = {key: work.scaled(scale) for key, work in hour.statements.items()}
    return replace(median, statements={**newer, **median.statements})
