"""Progress logging for a long transfer."""

from __future__ import annotations

from pgarchive.system.progress import Progress, duration, listening

GIB = 1 << 30


def test_a_line_has_bytes_share_and_remaining_time() -> None:
    now = 0.0
    said: list[str] = []
    with listening(said.append):
        progress = Progress("restoring base_1", 4 * GIB, lambda: now)
        progress.add(GIB - 4)
        assert said == [], "most transfers are over before the first line is due"
        now = 60.0
        assert list(progress.counted([b"abcd"])) == [b"abcd"]
        assert said == ["restoring base_1: 1.0 GiB of 4.0 GiB (25 %), about 3 min left"]
        now = 61.0
        progress.add(GIB)
        assert len(said) == 1
        now = 3600.0
        progress.reach(4 * GIB, 4 * GIB)
        now = 7200.0
        progress.reach(4 * GIB, 4 * GIB)  # a stall stays silent
    progress.add(1)
    assert said[1:] == ["restoring base_1: 4.0 GiB of 4.0 GiB (100 %)"]


def test_an_unknown_or_exceeded_total_gives_no_remaining_time() -> None:
    progress = Progress("copying", 0)
    progress.done = 5 << 20
    assert progress.describe(10) == "copying: 5.0 MiB"
    progress.total = 4 << 20
    assert progress.describe(10) == "copying: 5.0 MiB of 5.0 MiB (99 %)"


def test_durations() -> None:
    said = [duration(seconds) for seconds in (0.2, 59, 90, 3600, 9000)]
    assert said == ["1 s", "59 s", "2 min", "1 h 0 min", "2 h 30 min"]
