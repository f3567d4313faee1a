"""Restores the files for a target, and falls back to an older backup if the download shows damage."""

from __future__ import annotations

import logging
from dataclasses import replace
from pathlib import Path

from pgarchive import damage, recovery
from pgarchive.archive import Archive
from pgarchive.choose import Impossible, Target
from pgarchive.contents import Contents
from pgarchive.errors import Damaged
from pgarchive.restore import restore as unpacking
from pgarchive.survey import survey
from pgarchive.target_search import Answer, find_in_surveyed

logger = logging.getLogger(__name__)


def restore(
    archive: Archive, contents: Contents, target: Target, answer: Answer, data: Path, options: unpacking.Options
) -> Answer:
    """Begin with ``answer``, which ``target_search.find`` gave for ``target``. Return the one that was restored.

    The errors are those of :func:`pgarchive.restore.restore.restore`. Damaged means that no sound backup reaches the
    target.
    """
    surveyed = None
    while True:
        choice, _ = answer
        try:
            unpacking.restore(archive, choice.chain, data, options)
        except unpacking.DamagedBackup as error:
            logger.warning("%s", error)
            if options.records_damage:
                damage.record(archive, error.backup, str(error))
            surveyed = surveyed or survey(archive, contents, target.timeline)
            surveyed = replace(surveyed, flaws={**surveyed.flaws, error.backup: str(error)})
            other = find_in_surveyed(archive, surveyed, target)
            if isinstance(other, Impossible):
                raise Damaged(str(other)) from None
            _require_same_tablespaces(answer, other, error)
            answer = other
            options.before_fallback(other[0].chain)
        else:
            recovery.write_substitutes(data, choice)
            return answer


def _require_same_tablespaces(first: Answer, second: Answer, error: Damaged) -> None:
    """Raise Damaged if the older backup would write to a directory that the caller has not seen."""
    known, older = (choice.chain[-1] for choice, _ in (first, second))
    if not set(older.tablespaces) <= set(known.tablespaces):
        raise Damaged(f"{error}. To fix: name the backup {older.name}, which has other tablespaces")
