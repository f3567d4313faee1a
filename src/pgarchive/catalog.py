"""All archives of one cluster, with their common history. Each major version has a directory, ``…/wal/VERSION``."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from pgarchive import switches, target_search
from pgarchive.archive import Archive, list_contents, open_archive
from pgarchive.choose import NO_BACKUP_YET, Choice, Impossible, Target, all_windows, nearest_time
from pgarchive.contents import Contents
from pgarchive.errors import ArchiveError, Damaged, Refused
from pgarchive.history import Generation, History, SwitchKind
from pgarchive.locate import LATEST, locate
from pgarchive.ownership.record import version_in, with_version, without_version
from pgarchive.store import open_store
from pgarchive.store.concurrency import each
from pgarchive.survey import survey
from pgarchive.unrecorded import complete_history

logger = logging.getLogger(__name__)

Variables = Mapping[str, str]


@dataclass(frozen=True)
class Directory:
    """One archive of the cluster. ``contents.history`` covers all of them."""

    variables: Variables
    archive: Archive
    contents: Contents


@dataclass(frozen=True)
class Found:
    """The backups to restore from ``directory``, and the recovery target to configure."""

    directory: Directory
    choice: Choice
    limit: Target


@dataclass(frozen=True)
class Catalog:
    """``directories`` has the highest version first. ``problems`` has the error of each unreadable version."""

    directories: tuple[Directory, ...]
    history: History
    problems: Mapping[int, ArchiveError]

    def within(self, variables: Variables) -> Catalog:
        """Return only the directory of the version that the prefix names, or everything if it names none."""
        major = version_in(variables)
        named = tuple(directory for directory in self.directories if directory.archive.major == major)
        return Catalog(named, self.history, {} if named else self.problems) if major else self

    def holding(self, generation: Generation) -> Sequence[Directory]:
        """Return the directories that have a backup of this generation."""
        return [directory for directory in self.directories if directory.contents.branches_of(generation)]

    def find(self, target: Target) -> Found | Impossible:
        """Find the backups of the generation that served at the target, or those of the target's timeline.

        Raises Unavailable, or the problem of a directory that might have had them.
        """
        located = locate(self.history, target.time)
        is_end = target.time is None and target.timeline is None
        if is_end and isinstance(located, Generation) and self.history.switches[-1].kind is SwitchKind.UNKNOWN:
            # Without a record, only the directory of a later version shows an upgrade.
            self.require_readable(above=located.major)
        candidates = [directory for directory in self.directories if directory.contents.backups]
        if target.timeline is None and isinstance(located, Generation) and self.holding(located):
            candidates = list(self.holding(located))
        elif is_end and len(self.directories) > 1:
            # The end of any other directory lacks the latest writes.
            candidates = []
        reasons = []
        for directory in candidates:
            answer = target_search.find(directory.archive, directory.contents, target)
            if not isinstance(answer, Impossible):
                return Found(directory, *answer)
            reasons.append(answer)
        self.require_readable()
        return self._refusal(target, reasons)

    def require_readable(self, above: int = -1) -> None:
        """Raise the error of an unreadable directory, if its version is higher than ``above``."""
        for major, problem in self.problems.items():
            if major > above:
                raise problem

    def _refusal(self, target: Target, reasons: Sequence[Impossible]) -> Impossible:
        """Return the first reason. Its nearest target is the closest in any directory."""
        if reasons and (target.time is None or target.timeline or target.backup or len(self.directories) == 1):
            return reasons[0]
        windows = [window for one in self.directories for window in all_windows(survey(one.archive, one.contents))]
        if not reasons and not windows:
            return Impossible("the archive has no backup")
        if not reasons:
            return Impossible(NO_BACKUP_YET.reason, nearest_time(windows, LATEST), NO_BACKUP_YET.fix)
        # The search in the WAL may have found that a window ends earlier than it seems.
        if target.time is None or any(window.start <= target.time <= window.end for window in windows):
            return reasons[0]
        return replace(reasons[0], nearest=nearest_time(windows, target.time))


def directories_of(variables: Variables, likely: int = 0) -> list[Variables]:
    """Return the variables of each directory of the cluster that this prefix belongs to. Raises Unavailable.

    If the store does not allow listing the versions, only the prefix itself and version ``likely`` are returned.
    """
    above = without_version(variables)
    if with_version(above, 1) == above:
        return [variables]
    named = version_in(variables)
    try:
        majors = {int(name) for name in open_store(above).listing("").directories if name.isdecimal()}
    except Refused as error:
        logger.warning("cannot list the archives of other major versions: %s", error)
        return [variables] if named or not likely else [with_version(above, likely), variables]
    versions = (variables if major == named else with_version(above, major) for major in sorted({*majors, named} - {0}))
    return [*reversed(list(versions)), above]


def read_catalog(places: Iterable[Variables], known: History | None = None) -> Catalog:
    """Read these directories of one cluster. ``known`` has switches that may not be uploaded yet. Raises Unavailable.

    A directory that is not accessible, or whose sentinels are all damaged, is left out: it may not be needed.
    """
    archives = [(variables, open_archive(variables)) for variables in places]
    directories, evidence, problems = [], [], {}
    for (variables, archive), listed in zip(archives, each(_list, (one for _, one in archives)), strict=True):
        if isinstance(listed, ArchiveError):
            logger.warning("cannot read the archive %s: %s", archive.store, listed)
            problems[archive.major] = listed
        else:
            evidence.append(listed)
            directories.append(Directory(variables, archive, listed[0]))
    stores = {str(store): store for directory in directories for store in directory.archive.stores}
    recorded = History.of((*switches.read(list(stores.values())).switches, *(known or History()).switches))
    history = complete_history(recorded, evidence)
    completed = tuple(replace(one, contents=replace(one.contents, history=history)) for one in directories)
    return Catalog(completed, history, problems)


def _list(archive: Archive) -> tuple[Contents, set[str]] | Damaged | Refused:
    """Return a directory's contents and the names of its absences, or why it is left out."""
    try:
        contents = list_contents(archive)
        if contents.damaged_sentinels and not contents.backups:
            return Damaged(contents.damaged_sentinels[0])
        return contents, switches.read_unrecorded(archive.store)
    except (Damaged, Refused) as error:
        return error
