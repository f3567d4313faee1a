"""Decides which archives of one name may have the latest data.

Pure. Invariant: being newer is no evidence. The newer archive may be that of an empty cluster that was started by
mistake, or of a lost site that has returned. Then each has commits that the other lacks, and the user must choose.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

ESTABLISHED_AFTER = timedelta(days=7)
"""A cluster that has run alone for this long is no mistake. This also covers origins that expired or never existed."""


@dataclass(frozen=True)
class Origin:
    """The record of how a cluster began.

    ``replaces`` maps the uids of earlier archives to their last heartbeat at that time. ``selection`` is the choice in
    its manifest (:func:`selected`). If ``timeline`` is set, the cluster began it in the archive ``source``, in the
    version ``major``: at ``time``, or at the end if that is empty.
    """

    replaces: Mapping[str, int] = field(default_factory=dict)
    selection: str = ""
    source: str = ""
    timeline: int = 0
    major: int = 0
    time: str = ""


@dataclass(frozen=True)
class Namesake:
    """An archive that was used. ``uid`` is empty if its path has none.

    ``last_sign`` is the store's time of its last use. ``owned_since`` is None if no record names its namespace.
    ``heartbeat`` is the number of the last one, which a copy of the bucket preserves; -1 if there is none.
    """

    uid: str
    last_sign: datetime
    owned_since: datetime | None
    heartbeat: int = -1
    origin: Origin = field(default_factory=Origin)

    def __str__(self) -> str:
        return self.uid or "without a uid"


def candidates(archives: Sequence[Namesake]) -> list[Namesake]:
    """Return the archives that no other one has replaced, in the order of their uids."""
    remaining = [one for one in _recent(archives) if not any(_replaces(other, one) for other in archives)]
    # Archives that replace each other must not look like none.
    return sorted(remaining or archives, key=lambda one: one.uid)


def selected(archives: Sequence[Namesake], selection: str) -> str | None:
    """Return the uid of a user's choice, ``UID@TIME``, or None if it no longer applies.

    The choice stays in the manifest. If it applied twice, a second disaster would return to the data of the first.
    """
    uid = selection.partition("@")[0]
    is_used = any(one.origin.selection == selection for one in archives)
    return uid if selection and not is_used and any(one.uid == uid for one in _recent(archives)) else None


def _recent(archives: Sequence[Namesake]) -> list[Namesake]:
    return [one for one in archives if not any(_has_outlived(other, one) for other in archives)]


def _replaces(successor: Namesake, earlier: Namesake) -> bool:
    known = successor.origin.replaces.get(earlier.uid)
    return known is not None and earlier.heartbeat <= known


def _has_outlived(later: Namesake, earlier: Namesake) -> bool:
    if later.owned_since is None:
        return False
    return later.last_sign - max(later.owned_since, earlier.last_sign) > ESTABLISHED_AFTER
