"""Decides what a harmed archive can restore, from the recording alone. It uses none of pgarchive's logic."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from itertools import takewhile

from tests.pgarchive.judge.recording import SEGMENT_SIZE, Commit, Recording


@dataclass(frozen=True)
class Judge:
    """``harmed`` are the objects that cannot be read."""

    recording: Recording
    harmed: Collection[str]

    def last_commits(self, time: datetime) -> list[Commit]:
        """Return the last commit up to a time. If a failover lost it, the one that survived is right too."""
        earlier = [commit for commit in self.recording.commits if commit.time <= time]
        return earlier[-2:] if earlier[-1].is_lost else earlier[-1:]

    def suffices(self, time: datetime) -> bool:
        """True if sound objects lead from a backup to the next commit, which proves that nothing is missing."""
        witness = next((one for one in self.recording.commits if one.time > time and not one.is_lost), None)
        return witness is not None and self._leads_to(witness, time)

    def suffices_for_the_end(self) -> bool:
        last = self.recording.commits[-1]
        return self._leads_to(last, last.time)

    def newest_stored(self) -> Commit:
        """Return the last surviving commit that is in a sound WAL file, whether or not recovery can get there."""
        stored = [one for one in self.recording.commits if not one.is_lost and self._has_wal(one.timeline, one.end)]
        return (stored or self.recording.commits[:1])[-1]

    def _leads_to(self, commit: Commit, time: datetime) -> bool:
        return any(
            backup.finished <= time
            and self._has_backup(backup.name)
            and (backup.timeline == timeline or self._has(rf"wal_005/{timeline:08X}\.history"))
            and all(
                self._has_segment(timeline, number)
                for number in range(backup.start_lsn // SEGMENT_SIZE, (commit.end - 1) // SEGMENT_SIZE)
            )
            and self._has_wal(timeline, commit.end)
            for backup in self.recording.backups
            for timeline in self.recording.starts
            if timeline >= commit.timeline
        )

    def _has(self, pattern: str) -> bool:
        names = [name for name in self.recording.keys if re.match(pattern, name)]
        return bool(names) and not any(name in self.harmed for name in names)

    def _has_backup(self, name: str) -> bool:
        parent = name.partition("_D_")[2]
        parents = [one.name for one in self.recording.backups if parent and one.name.startswith(f"base_{parent}")]
        is_whole = self._has(rf"basebackups_005/{name}(_backup_stop|/tar_partitions|/files_metadata)")
        return is_whole and all(map(self._has_backup, parents))

    def _file(self, timeline: int, number: int) -> str:
        begun = [one for one, start in self.recording.starts.items() if start // SEGMENT_SIZE <= number]
        return f"{min(timeline, max(begun)):08X}{number:016X}"

    def _has_segment(self, timeline: int, number: int) -> bool:
        return self._has(rf"wal_005/{self._file(timeline, number)}\.\w+$")

    def _has_wal(self, timeline: int, end: int) -> bool:
        """True if the segment that has this position is sound, or its newest tail up to there."""
        number = (end - 1) // SEGMENT_SIZE
        pieces = [name for name in self.recording.keys if name.startswith(f"wal_tails/{self._file(timeline, number)}")]
        newest = [name for name in pieces if name.split("_")[2] == pieces[-1].split("_")[2]]
        sound = takewhile(lambda name: name not in self.harmed, newest)
        return self._has_segment(timeline, number) or any(self.recording.pieces[name] >= end for name in sound)
