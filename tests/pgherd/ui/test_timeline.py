"""The timeline of restorable times."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from pgherd.client.recovery.archive import ArchiveContent, Window
from pgherd.ui.clock import Clock
from pgherd.ui.timeline import timeline

NOW = datetime(2026, 3, 2, 12, 0, tzinfo=UTC)


def test_times_at_both_ends_stay_inside() -> None:
    """A centered label would extend beyond the edge."""
    window = Window(NOW - timedelta(minutes=45, seconds=30), NOW)
    line = timeline(ArchiveContent([], [window]), [window], None, Clock(NOW, "UTC"))
    assert line is not None
    assert [(tick.label, tick.edge) for tick in line.of("tick")] == [
        ("11:15", "first"),
        ("11:30", ""),
        ("11:45", ""),
        ("12:00", "last"),
    ]


def test_the_line_includes_the_longer_retention_of_the_copy() -> None:
    first, copied = (Window(NOW - timedelta(days=days), NOW) for days in (1, 2))
    copy = ArchiveContent([{"finished": copied.start.isoformat()}], [copied])
    line = timeline(ArchiveContent([], [first]), [first], None, Clock(NOW, "UTC"), copy)
    assert line is not None
    spans = [(round(mark.x), round(mark.width)) for kind in ("window", "copy", "copied") for mark in line.of(kind)]
    assert spans == [(50, 48), (2, 96), (2, 0)]
