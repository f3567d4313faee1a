"""The part of the condition BackedUp that is about ``spec.backup.copy``."""

from __future__ import annotations

from dataclasses import replace

from pgherd.api.conditions import Reason
from pgherd.desired.pods.archive_environment import COPY_SUFFIX
from pgherd.facts.observed import Observed
from pgherd.facts.reports.archive import Archive, ArchiveCopy
from pgherd.plan.plan import DerivedCondition
from pgjobs.keys import TEMPLATE_DIGEST

FIRST_COPY = "The first copy to the second store is in progress"
FIRST_IS_SOUND = "The first archive is not affected"


def with_copy(first: DerivedCondition, archive: Archive, observed: Observed, was: str) -> DerivedCondition:
    """Complete the BackedUp of the ``first`` archive. ``was`` is the message of a stored CopyBehind."""
    copy = archive.copy
    if not first.status:
        # While the first store fails, the user needs to know how far the copy reaches.
        if copy is None or first.reason in (Reason.ARCHIVE_OFF, Reason.NO_BACKUP):
            return first
        return replace(first, message=f"{first.message}. {_problem(copy) or _state(copy)}")
    if copy is None:
        problem = _ignored(observed)
    elif was and not (copy.late or copy.broken or copy.problem or copy.within or copy.files):
        # A known problem lasts until a new leader has reached the copy.
        return replace(first, status=False, reason=Reason.COPY_BEHIND, message=was)
    else:
        problem = _problem(copy)
    if problem:
        is_first_in_doubt = archive.problem or archive.unconfirmed or archive.behind
        message = problem if is_first_in_doubt else f"{problem}. {FIRST_IS_SOUND}"
        return replace(first, status=False, reason=Reason.COPY_BEHIND, message=message)
    return replace(first, message=f"{first.message}. {_state(copy)}") if copy else first


def _problem(copy: ArchiveCopy) -> str:
    cause = f": {copy.problem}" if copy.problem else ""
    if copy.broken:
        fix = copy.problem or "If it is not completed from the first archive within minutes, run pgherd backup"
        return f"spec.backup.copy cannot restore the latest data: {copy.broken}. {fix}"
    if not copy.since and (copy.problem or copy.late):
        return f"spec.backup.copy has no known base backup{cause}"
    if copy.late:
        lacks = f"the commits since {copy.behind}" if copy.behind else "a part of the archive"
        return f"spec.backup.copy may lack {lacks}{cause}"
    return ""


def _state(copy: ArchiveCopy) -> str:
    if not copy.since:
        return FIRST_COPY
    gaps = " and ".join(f"from {begin} to {end}" for begin, end in copy.gaps)
    otherwise = "the last complete WAL file" if copy.files else copy.behind or "an unknown time"
    end = f"less than {copy.within} s ago" if copy.within else otherwise
    return f"The copy reaches from {copy.since} to {end}{f', except {gaps}' if gaps else ''}"


def _ignored(observed: Observed) -> str:
    """Say so if the leader has the copy's variables, but does not report on it."""
    leader, statefulset = observed.leader, observed.statefulset
    if leader is None or statefulset is None or COPY_SUFFIX not in statefulset.variables:
        return ""
    annotations = (statefulset.requested_template.get("metadata") or {}).get("annotations") or {}
    if not leader.template or leader.template != annotations.get(TEMPLATE_DIGEST):
        return ""
    return f"spec.backup.copy is not known to the image of {leader.name}. To fix: use pgherd's current image"
