"""An archive: an object store, and the codec that compresses and encrypts its objects."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property, partial

from pgarchive import switches, tails
from pgarchive.codec.codec import Codec, codec_of, split_name
from pgarchive.contents import Contents, Tail, segment_size_of
from pgarchive.errors import Damaged, Missing
from pgarchive.names import (
    WAL_DIRECTORY,
    BackupName,
    Segment,
    Timeline,
    is_history,
)
from pgarchive.ownership.guard import open_guarded
from pgarchive.ownership.record import version_in, without_version
from pgarchive.segment_index import SegmentIndex
from pgarchive.sentinel import Backup
from pgarchive.store import PATIENCE, Store, open_store
from pgarchive.store.concurrency import both, each
from pgarchive.stored_backups import read_sentinels
from pgarchive.unrecorded import complete_history
from pgarchive.wal import WalArchive


@dataclass(frozen=True)
class Archive:
    """``major`` is the version whose directory this is, or 0. ``open_parent`` opens the directory above that one."""

    store: Store
    codec: Codec
    major: int = 0
    open_parent: Callable[[], Store] | None = None

    @cached_property
    def stores(self) -> tuple[Store, ...]:
        """The archive's store, and then the one above a version's directory, which most programs never open."""
        return (self.store, self.open_parent()) if self.open_parent else (self.store,)

    @cached_property
    def wal(self) -> WalArchive:
        return WalArchive(self.store, self.codec)

    def read(self, name: str) -> bytes:
        """Read a small object that is stored without the codec. Raises Missing, Unavailable."""
        return b"".join(self.store.read(name))


def open_archive(variables: Mapping[str, str], patience: float = PATIENCE) -> Archive:
    """Open the archive that the WAL-G variables configure, without contacting it. Raises ConfigurationError.

    ``patience`` is the number of seconds to retry while the store is unavailable.
    """
    major = version_in(variables)
    open_parent = partial(open_store, without_version(variables), patience) if major else None
    return Archive(open_guarded(variables, patience), codec_of(variables), major, open_parent)


def backups(archive: Archive) -> tuple[Backup, ...]:
    """All base backups that were completed, oldest first. A damaged sentinel is logged. Raises Unavailable."""
    return read_sentinels(archive.store)[0]


def read_contents(archive: Archive, earlier: Contents | None = None) -> Contents:
    """List the archive's backups, segments and timelines, and read its history. Raises Unavailable.

    A switch to another major version that was not recorded may be missing; :mod:`pgarchive.catalog` finds it. With an
    ``earlier`` result, only the WAL from its newest backup on is listed again.
    """
    contents = list_contents(archive, earlier)
    recorded, absences = both(partial(switches.read, archive.stores), partial(switches.read_unrecorded, archive.store))
    return replace(contents, history=complete_history(recorded, [(contents, absences)]))


def list_contents(archive: Archive, earlier: Contents | None = None) -> Contents:
    """Like :func:`read_contents`, without the history."""
    found, unreadable = read_sentinels(archive.store)
    size = segment_size_of(found)
    known = earlier if earlier and _is_continued(earlier, found) else Contents(())
    after = f"{WAL_DIRECTORY}/{BackupName.parse(known.backups[-1].name).start[:-1]}" if known.backups else ""
    histories, empty = set(filter(is_history, known.unreadable)), set(known.empty)
    # Before the segments, because a tail is deleted once its segment is there.
    newest, broken = _list_tails(archive.wal, size)

    def segments() -> Iterator[tuple[Segment, datetime]]:
        yield from known.segments.items()
        for stored in archive.store.tree(WAL_DIRECTORY, after):
            plain, _ = split_name(stored.name.removeprefix(f"{WAL_DIRECTORY}/"))
            if is_history(plain):
                histories.add(plain)
            # This skips other files. Without a backup the segment size is unknown, and may be smaller than the default.
            with contextlib.suppress(ValueError):
                segment = Segment.parse(plain, size)
                (empty.discard if stored.size else empty.add)(segment)
                yield segment, stored.modified

    index = SegmentIndex(segments())
    oldest = min((backup.timeline for backup in found), default=0)
    timelines, problems = _read_timelines(archive.wal, histories, oldest)
    timelines, unreadable = {**known.timelines, **timelines}, unreadable | problems
    for name, problem in broken.items():
        with contextlib.suppress(ValueError):
            if Segment.parse(name, size) not in index:
                unreadable[name] = problem
    return Contents(
        found, index, timelines, size, archive.major, tails=newest, unreadable=unreadable, empty=frozenset(empty)
    )


def _read_timelines(wal: WalArchive, files: set[str], oldest: int) -> tuple[dict[int, Timeline], dict[str, str]]:
    """Return the timelines of these history files, and the problems of the unreadable ones.

    No recovery reads a file from before the ``oldest`` timeline with a backup, so its content comes from a later one.
    """
    numbers = {name: int(name.partition(".")[0], 16) for name in sorted(files, reverse=True)}
    timelines, parents, problems = dict[int, Timeline](), dict[int, Timeline](), dict[str, str]()

    def read(name: str) -> Timeline | None:
        try:
            return wal.read_timeline(numbers[name])
        except (Damaged, Missing) as error:
            problems[name] = str(error)
            return None

    needed = [name for name in numbers if numbers[name] >= oldest]
    fetched = dict(zip(needed, each(read, needed), strict=True))
    for name, number in numbers.items():
        if timeline := fetched[name] if name in fetched else parents.get(number) or read(name):
            timelines[number] = timeline
            if parent := timeline.parent:
                parents[parent.number] = parent
    return timelines, dict(sorted(problems.items()))


def _is_continued(earlier: Contents, backups: Sequence[Backup]) -> bool:
    """True if new WAL sorts after the earlier listing's newest backup. A rollback returns to a lower timeline."""
    if not earlier.backups or earlier.segment_size != segment_size_of(backups):
        return False
    added = [backup for backup in backups if backup.name not in earlier.by_name]
    return all(backup.name > earlier.backups[-1].name for backup in added)


def _list_tails(wal: WalArchive, segment_size: int) -> tuple[dict[str, Tail], dict[str, str]]:
    """Return the tails and their problems."""
    newest, broken = dict[str, Tail](), dict[str, str]()
    for pieces in wal.needed_tails(segment_size):
        newest |= {name: Tail(last.end, last.covers) for name, (*_, last) in tails.joined(pieces).items()}
        broken |= tails.broken(pieces)
    return newest, broken
