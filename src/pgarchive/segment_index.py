"""The archived segments with their upload times, in 16 bytes for each.

Pure. An archive may have a million segments, and it is read in the container of a database.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta

from pgarchive.names import SEGMENT_SIZE, Segment

_EPOCH, _MICROSECOND = datetime(1970, 1, 1, tzinfo=UTC), timedelta(microseconds=1)


class SegmentIndex(Mapping[Segment, datetime]):
    """Iterates in the order of the names. Entries may come in any order, and the last one for a segment counts."""

    def __init__(self, entries: Iterable[tuple[Segment, datetime]] = ()) -> None:
        self._size = SEGMENT_SIZE
        self._timelines: dict[int, tuple[array[int], array[int]]] = {}
        for segment, time in entries:
            self._size = segment.size
            if segment.timeline not in self._timelines:
                self._timelines[segment.timeline] = array("q"), array("q")
            numbers, times = self._timelines[segment.timeline]
            position = bisect_left(numbers, segment.number)
            if position == len(numbers) or numbers[position] != segment.number:
                numbers.insert(position, segment.number)
                times.insert(position, 0)
            times[position] = (time - _EPOCH) // _MICROSECOND

    def __getitem__(self, segment: Segment) -> datetime:
        numbers, times = self._timelines.get(segment.timeline, ((), ()))
        position = bisect_left(numbers, segment.number)
        if position == len(numbers) or numbers[position] != segment.number:
            raise KeyError(segment)
        return _EPOCH + times[position] * _MICROSECOND

    def __iter__(self) -> Iterator[Segment]:
        for timeline, (numbers, _) in sorted(self._timelines.items()):
            yield from (Segment(timeline, number, self._size) for number in numbers)

    def __len__(self) -> int:
        return sum(len(numbers) for numbers, _ in self._timelines.values())

    def numbers(self, timeline: int, first: int, end: int | None) -> Sequence[int]:
        """Return the numbers of a timeline's segments from ``first`` on and before ``end``, in order."""
        numbers, _ = self._timelines.get(timeline, ((), ()))
        return numbers[bisect_left(numbers, first) : None if end is None else bisect_left(numbers, end)]

    def times(self, timelines: Iterable[int]) -> Iterator[datetime]:
        """Yield the upload times of these timelines' segments."""
        for timeline in timelines:
            yield from (_EPOCH + time * _MICROSECOND for time in self._timelines.get(timeline, ((), ()))[1])
