"""Compares an archive with its copy, and copies what the copy lacks. It can be interrupted after any object."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from itertools import chain

from pgarchive import switches, tails, unrecorded, writers
from pgarchive.archive import Archive, read_contents
from pgarchive.codec.codec import split_name
from pgarchive.contents import Contents
from pgarchive.copy import stores
from pgarchive.copy.missing import Side, missing_objects, wanted_backups
from pgarchive.copy.state import USUAL_LAG
from pgarchive.errors import Damaged, Missing, Refused
from pgarchive.expiry import retention
from pgarchive.names import BACKUP_DIRECTORY, WAL_DIRECTORY, Segment, is_segment, is_wal_file
from pgarchive.ownership import description
from pgarchive.store import Store
from pgarchive.succession.namesakes import Namesakes
from pgarchive.survey import survey_backups
from pgarchive.system.memory import SMALL_TRANSFER, Budget

logger = logging.getLogger(__name__)


def copy_records(first: Archive, copy: Archive) -> None:
    """Copy the switches, the writers and the owner's description. Raises Unavailable, NotOwner."""
    # A bucket's policy may forbid these objects, or their replacement. That must not stop the copy of the data.
    with suppress(Refused, Damaged):
        if described := description.read(first.stores[-1]):
            description.store(copy.stores[-1], described)
    for source in first.stores:
        for target in copy.stores:
            _copy_directory(source, target, switches.DIRECTORY)
    for directory in (unrecorded.ABSENCES, writers.DIRECTORY):
        _copy_directory(first.store, copy.store, directory)


def _copy_directory(source: Store, target: Store, directory: str) -> None:
    try:
        names = {stored.name for stored in source.listing(directory).objects}
    except Refused:
        # A bucket policy that is older than these records has never admitted one.
        return
    if names:
        for name in sorted(names - {stored.name for stored in target.listing(directory).objects}):
            stores.copy_small(source, target, name)


def copy_origin(first: Namesakes, copy: Namesakes) -> None:
    """Add the archives that the cluster has replaced in the first store to the copy's record. Raises ArchiveError."""
    given, present = first.origin(first.uid), copy.origin(copy.uid)
    uids = {*given.replaces, *present.replaces}
    replaces = {uid: max(origin.replaces.get(uid, -1) for origin in (given, present)) for uid in sorted(uids)}
    copy.record(replace(present if present.replaces else given, replaces=replaces))


def catch_up(
    first: Archive, copy: Archive, policy: retention.Policy | None, on_copied: Callable[[str], None] = lambda _: None
) -> int:
    """Copy the missing backups and WAL of one directory, and return the number of objects.

    ``policy`` is the copy's retention. Raises ArchiveError; another call then continues.
    """
    contents = survey_backups(first, read_contents(first))
    present = Side(read_contents(copy), _backup_objects(copy.store))
    expired = retention.expire(contents, policy, datetime.now(UTC)).backups if policy else ()
    source = Side(contents, _backup_objects(first.store))
    wal = dict(_missing_wal(first, copy, contents.segment_size, present.contents))
    names = missing_objects(source, present, wanted_backups(contents, present, expired), wal)
    sizes = {name: size for objects in source.backups.values() for name, size in objects.items()}
    budget = Budget()
    for name in names:
        if name in sizes:
            stores.copy_large(first.store, copy.store, name, sizes[name], budget)
        else:
            budget.check(SMALL_TRANSFER)
            _copy_small(first, copy, name, wal)
        on_copied(name)
    if names:
        logger.info("copied %d objects to %s", len(names), copy.store)
    return len(names)


def _copy_small(first: Archive, copy: Archive, name: str, wal: Mapping[str, str]) -> None:
    try:
        stores.copy_small(first.store, copy.store, name)
    except Missing:
        if not name.startswith(tails.DIRECTORY):
            raise
        # A tail is deleted once its segment is complete.
        if not copy.wal.has(wal[name]):
            stores.copy_wal(first.wal, copy.store, wal[name])


def _backup_objects(store: Store) -> Mapping[str, Mapping[str, int]]:
    found: dict[str, dict[str, int]] = {}
    for stored in store.tree(BACKUP_DIRECTORY):
        backup, is_inside, _ = stored.name.removeprefix(f"{BACKUP_DIRECTORY}/").partition("/")
        if is_inside:
            found.setdefault(backup, {})[stored.name] = stored.size
    return found


def _missing_wal(first: Archive, copy: Archive, segment_size: int, present: Contents) -> Iterator[tuple[str, str]]:
    """Yield the object and the file's name of all WAL and tails that only the first archive has."""
    others = {name for name in copy.wal.names() if not is_segment(name)}
    # Before the segments, so that the segment before each tail is listed too.
    listed = chain.from_iterable(first.wal.needed_tails(segment_size))
    pieces = [one for one in listed if not _has(present, one.segment, ())]
    incomplete = {piece.segment for piece in pieces}
    for stored in first.store.tree(WAL_DIRECTORY):
        file, _ = split_name(stored.name.removeprefix(f"{WAL_DIRECTORY}/"))
        incomplete.discard(file)
        if is_wal_file(file) and not _has(present, file, others):
            yield stored.name, file
    copied = {piece for segment in incomplete for piece in tails.of_segment(copy.store, segment)}
    incomplete -= _followed(pieces, copied)
    yield from ((piece.name, piece.segment) for piece in pieces if piece.segment in incomplete and piece not in copied)


def _followed(of_first: Collection[tails.Piece], of_copy: Collection[tails.Piece]) -> set[str]:
    """Return the segments of which the copy has a current tail in a series of its own."""
    series, ends = {piece.series for piece in of_first}, tails.joined(of_first)
    own = tails.joined(piece for piece in of_copy if piece.series not in series)
    return {name for name in own.keys() & ends if own[name][-1].time + 1000 * USUAL_LAG > ends[name][-1].time}


def _has(contents: Contents, file: str, others: Collection[str]) -> bool:
    with suppress(ValueError):
        return Segment.parse(file, contents.segment_size) in contents.segments
    return file in others
