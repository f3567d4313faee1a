"""Finds the backups and the WAL that reach the end of an archive, or a time in it.

A successor accepts writes long before its first backup is complete. Until then, its WAL continues the backups of its
source, and both archives are read as one.

Invariant: if a successor began at a chosen time, its latest data has nothing that its source did after that time.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import NoReturn

from pgarchive.archive import open_archive, read_contents
from pgarchive.catalog import Catalog, Directory, Found, directories_of, read_catalog
from pgarchive.choose import Impossible, Target
from pgarchive.errors import ArchiveError
from pgarchive.history import History
from pgarchive.locate import LATEST
from pgarchive.ownership.record import with_version
from pgarchive.store import Listing, Store, StoredObject
from pgarchive.succession.candidates import Origin
from pgarchive.succession.namesakes import Namesakes

_TIMELINE = re.compile(r"[^/]+/(?:base_)?([0-9A-F]{8})(?:[0-9A-F]{16}|\.history)")


def find_continued(namesakes: Namesakes, uid: str, target: Target) -> Found | Impossible:
    """Find the target in the archive ``uid``, or together with those that it continues. Raises ArchiveError."""
    catalog = read_catalog(directories_of(namesakes.variables(uid)))
    found = catalog.find(target)
    # An upgrade or a restore in place ends the WAL that continues the source.
    if isinstance(found, Found) or len(catalog.history.switches) > 1:
        return found
    origin = namesakes.origin(uid)
    if not origin.timeline:
        return found
    contents = (directory.contents for directory in catalog.directories)
    used = [one for one in contents if one.segments or one.tails or one.backups or one.unreadable]
    if not used:
        return _find_in_source(namesakes, origin, target)
    if [one.major for one in used] != [origin.major]:
        return found
    successors: list[tuple[str, Origin]] = []
    earlier = origin
    while isinstance(found, Impossible) and earlier.timeline and earlier.major == origin.major:
        successors.insert(0, (uid, earlier))
        catalog = _joined(namesakes, successors)
        found = catalog.find(target)
        uid, earlier = earlier.source, namesakes.origin(earlier.source)
    if isinstance(found, Found) and not target.is_limited and found.choice.timeline.number < origin.timeline:
        return _find_in_source(namesakes, origin, target)
    return found if isinstance(found, Found) else _within_choice(found, catalog, origin)


def _within_choice(refusal: Impossible, catalog: Catalog, origin: Origin) -> Impossible:
    """Offer no time that the user has left behind. Without the successor's history file, only the source's remain."""
    has_history = any(origin.timeline in one.contents.timelines for one in catalog.directories)
    if has_history or not (origin.time and refusal.nearest and refusal.nearest.time):
        return refusal
    return replace(refusal, nearest=Target(time=min(refusal.nearest.time, datetime.fromisoformat(origin.time))))


def _find_in_source(namesakes: Namesakes, origin: Origin, target: Target) -> Found | Impossible:
    """Find the target for a successor that has archived no WAL of its own. It ends where it began."""
    if origin.time and not target.is_limited:
        target = Target(time=datetime.fromisoformat(origin.time))
    return find_continued(namesakes, origin.source, target)


def _joined(namesakes: Namesakes, successors: Sequence[tuple[str, Origin]]) -> Catalog:
    """Read the source of the oldest successor, continued by each of them."""
    _, first = successors[0]
    variables = with_version(namesakes.variables(first.source), first.major)
    archive = open_archive(variables)
    for uid, origin in successors:
        later = open_archive(with_version(namesakes.variables(uid), origin.major))
        archive = replace(archive, store=Continued(archive.store, later.store, origin.timeline))
    contents = read_contents(archive)
    # The source may have been restored or upgraded after a chosen time.
    fork = min((datetime.fromisoformat(origin.time) for _, origin in successors if origin.time), default=LATEST)
    contents = replace(contents, history=History(tuple(one for one in contents.history.switches if one.time <= fork)))
    return Catalog((Directory(variables, archive, contents),), contents.history, {})


class Continued:
    """A read-only ``Store`` with the objects of ``later`` from this timeline on, and all others of ``earlier``.

    If the earlier cluster has returned, it may have other WAL under the same names.
    """

    def __init__(self, earlier: Store, later: Store, timeline: int) -> None:
        self._earlier, self._later, self._timeline = earlier, later, timeline

    @property
    def parts(self) -> tuple[Store, Store]:
        return self._earlier, self._later

    def __str__(self) -> str:
        return f"{self._earlier} and {self._later}"

    def read(self, name: str, start: int = 0, length: int | None = None) -> Iterator[bytes]:
        return self._holder(name).read(name, start, length)

    def stat(self, name: str) -> StoredObject | None:
        return self._holder(name).stat(name)

    def find(self, names: Sequence[str], *, is_expected: bool = False) -> StoredObject | None:
        return self._holder(names[0]).find(names, is_expected=is_expected)

    def listing(self, name: str) -> Listing:
        listings = [(store, store.listing(name)) for store in (self._earlier, self._later)]
        return Listing(
            tuple(one for store, listed in listings for one in listed.objects if self._holder(one.name) is store),
            tuple(one for store, listed in listings for one in listed.directories if self._holder(one) is store),
        )

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        for store in (self._earlier, self._later):
            yield from (one for one in store.tree(name, after) if self._holder(one.name) is store)

    def write(self, name: str, content: Iterable[bytes], expected: int = 0) -> None:
        self._refuse()

    def create(self, name: str, content: Iterable[bytes]) -> None:
        self._refuse()

    def delete(self, names: Iterable[str]) -> None:
        self._refuse()

    def _refuse(self) -> NoReturn:
        raise ArchiveError(f"{self} are only read")

    def _holder(self, name: str) -> Store:
        timeline = _TIMELINE.match(name)
        return self._later if timeline and int(timeline[1], 16) >= self._timeline else self._earlier
