"""Reports a cluster without an archive, and admission policies that a cluster needs but lacks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pgherd.api.conditions import ConditionType, Reason
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.pods.archive_access import may_archive
from pgherd.errors import Fault, ManifestError
from pgherd.facts.deletion_protection import FIELD, is_protected
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.reports.archive import archive_of
from pgherd.facts.unknown import Unknown
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.status.facts import StatusFacts

NO_ARCHIVE = "no archive is configured, so the volumes have the only copy of the data. To fix: set spec.backup"


def no_archive_conditions(facts: StatusFacts) -> Sequence[DerivedCondition]:
    """Return ``BackedUp`` if the members neither have nor get an archive."""
    patroni = facts.observed.patroni
    if (isinstance(patroni, PatroniCluster) and archive_of(patroni.members)) or not _lacks_archive(facts):
        return ()
    return (DerivedCondition(ConditionType.BACKED_UP, False, Reason.NO_ARCHIVE, NO_ARCHIVE),)


def _lacks_archive(facts: StatusFacts) -> bool:
    """Without a usable manifest, the stored condition stays."""
    stored = facts.stored(ConditionType.BACKED_UP).get("reason") == Reason.NO_ARCHIVE
    try:
        return stored if facts.context is None else not may_archive(facts.context)
    except ManifestError:
        return stored


def policy_warnings(observed: Observed) -> Iterator[FieldWarning]:
    """Warn if the deletion of the namespace would destroy a cluster that is protected, or has no backup."""
    has_policies = observed.has_deletion_policies
    if has_policies is True or has_policies is NOT_ASKED:
        return
    state = f"may be missing ({has_policies.reason})" if isinstance(has_policies, Unknown) else "are missing"
    is_field = is_protected(observed.resource)
    problem = f"the admission policies {state}, and without them, deleting the namespace destroys the volumes"
    fix = 'on Kubernetes 1.30 or later, install them; see "Delete a cluster" in the manual'
    yield FieldWarning(
        "PoliciesMissing", Fault(f"spec.{FIELD}" if is_field else "the only copy of the data", problem, fix)
    )
