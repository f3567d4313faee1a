"""Reports the last recovery from an archive, and other archives of the same name. Both come from members' tags."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.conditions import ConditionType, Reason
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgherd.facts.recovery_review import is_reviewed, recovery_reports, review_command
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.status.backups import StoredStatus

NAMESAKES = "namesakes"


def recovery_conditions(observed: Observed, previous: StoredStatus) -> Iterator[DerivedCondition]:
    """Yield ``Recovered`` with the newest report. It describes a past event, so it outlasts the member that made it."""
    kind = ConditionType.RECOVERED
    reports = [
        (str(tag.get("at")), tag.get("complete") is True, str(tag.get("message"))) for tag in recovery_reports(observed)
    ]
    reports += [
        (known["lastTransitionTime"], known["status"] == "True", known["message"])
        for known in previous.get("conditions") or ()
        if known.get("type") == kind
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
    return f". To fix: {copy}, then run {review_command(observed, at)}"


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
