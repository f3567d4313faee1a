"""Reports the last recovery from an archive, diverged commits, and other archives of the same name."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.conditions import ConditionType, Reason
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.facts.records.previous_copies import Rows
from pgherd.facts.recovery_review import is_reviewed, recovery_reports, review_command
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.previous_data.guard import release_command
from pgherd.plan.previous_data.records import previous_copies
from pgherd.plan.status.backups import StoredStatus

NAMESAKES = "namesakes"


def recovery_conditions(observed: Observed, previous: StoredStatus) -> Iterator[DerivedCondition]:
    """Yield ``Recovered``. A warning about the archive goes first, because the status may be its only record."""
    found = [*_from_archive(observed, previous), *_diverged(observed)]
    yield from sorted(found, key=lambda condition: bool(condition.status))[:1]


def _diverged(observed: Observed) -> Iterator[DerivedCondition]:
    """Describe the first copy of diverged data. One that waits for space goes first, and then the oldest."""
    copies = [one for one in previous_copies(observed) if one.copy.diverged and one.copy.rows is not Rows.GIVEN_UP]
    if not copies:
        return
    first = min(copies, key=lambda one: (not one.copy.lacks, str(one.copy.since), one.member))
    copy, release = first.copy, release_command(observed, first)
    others = [f"{one.copy.identifier} on {one.member}" for one in copies if one is not first]
    more = f" Further copies: {', '.join(others)}." if others else ""
    if copy.lacks:
        problem = f"{first.member} has {copy.diverged}. The cluster lacks them. The member stays down until it has"
        fix = f"increase spec.volume.size, or discard the commits with {release}"
        message = f"{problem} space for a copy, which needs {copy.lacks} MiB more.{more} To fix: {fix}"
    else:
        problem = f"{first.member} has set aside {copy.diverged}. The cluster lacks them."
        fix = f'read the rows from the copy {copy.identifier} (see "Read diverged commits" in the manual), then run'
        message = f"{problem}{more} To fix: {fix} {release}"
    reason = Reason.REWIND_WAITS if copy.lacks else Reason.COMMITS_SET_ASIDE
    yield DerivedCondition(ConditionType.RECOVERED, False, reason, message)


def _from_archive(observed: Observed, previous: StoredStatus) -> Iterator[DerivedCondition]:
    """Yield the newest report of a recovery. It describes a past event, so it outlasts the member that made it."""
    kind = ConditionType.RECOVERED
    reports = [
        (str(tag.get("at")), tag.get("complete") is True, str(tag.get("message"))) for tag in recovery_reports(observed)
    ]
    reports += [
        (known["lastTransitionTime"], known["status"] == "True", known["message"])
        for known in previous.get("conditions") or ()
        if known.get("type") == kind and known.get("reason") not in (Reason.COMMITS_SET_ASIDE, Reason.REWIND_WAITS)
    ]
    if not reports:
        return
    at, is_complete, message = max(reports)
    if is_complete:
        yield DerivedCondition(kind, True, Reason.FROM_ARCHIVE, message, at)
    elif not is_reviewed(observed, at):
        cure = _cure(observed, at)
        yield DerivedCondition(kind, False, Reason.ARCHIVE_NOT_REPLAYED, message.removesuffix(cure) + cure, at)


def _cure(observed: Observed, at: str) -> str:
    copy = 'copy any missing rows from a clone (see "Recover from a disaster" in the manual)'
    return f". To fix: {copy}, then run {review_command(observed.key, at)}"


def namesake_warnings(observed: Observed) -> Iterator[FieldWarning]:
    """Warn if the store has data under this name that the cluster lacks."""
    member = observed.leader.member if observed.leader is not None else None
    if member is not None and (found := member.tags.get(NAMESAKES)):
        fix = 'see "Recover from a disaster" in the manual; if this cluster has the right data, set the field to false'
        yield FieldWarning("OtherArchive", Fault("spec.backup.recover", str(found), fix))


def recovery_wait(observed: Observed) -> str:
    """Say why a new cluster does not continue its archive yet; empty if it does not wait."""
    members = (one.member for one in observed.instances if one.member is not None)
    return next((f"{member.name} {member.copying}" for member in members if member.waits_to_recover), "")
