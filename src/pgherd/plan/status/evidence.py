"""Makes conditions ``Unknown`` that lack their evidence (:mod:`pgherd.conditions.table`), and bridges short gaps.

Invariant: while its witness is silent, a condition is not good, and does not disappear. A known problem stays named.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from pgherd.api.conditions import ConditionType, Reason
from pgherd.conditions.table import CONDITIONS, GRACE, Witness
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.fields.audit import AUDIT
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.status.backups import overdue_results
from pgherd.plan.status.facts import StatusFacts

Gaps = Mapping[str, float]
"""Type of a condition → the time in seconds at which its evidence ended."""

FRESH_LOCK = timedelta(minutes=1)


def proved(verdicts: Sequence[DerivedCondition], facts: StatusFacts, now: datetime) -> Iterator[DerivedCondition]:
    """Yield the conditions, with ``Unknown`` for those whose witness is silent, and without overdue results."""
    verdicts = verdicts if facts.desired == 0 else _with_overdue(verdicts, facts.observed, now)
    silences = {witness: _silence(witness, facts.observed, now) for witness in Witness}
    for verdict in verdicts:
        description = CONDITIONS[verdict.type]
        silence = silences[description.evidence.witness]
        yield _unknown(verdict.type, silence) if verdict.status is description.good and silence else verdict
    derived = {verdict.type for verdict in verdicts}
    for kind in ConditionType:
        silence = silences[CONDITIONS[kind].evidence.witness]
        if facts.desired != 0 and kind not in derived and silence and facts.stored(kind):
            yield _unknown(kind, silence)


def _with_overdue(verdicts: Sequence[DerivedCondition], observed: Observed, now: datetime) -> list[DerivedCondition]:
    """Add a verdict for each result that is overdue. A known failure stays, because it names the cause."""
    by_type = {verdict.type: verdict for verdict in verdicts}
    for overdue in overdue_results(observed, now):
        if overdue.type not in by_type or by_type[overdue.type].reason is not overdue.reason:
            by_type[overdue.type] = overdue
    return list(by_type.values())


def _unknown(kind: ConditionType, message: str) -> DerivedCondition:
    return DerivedCondition(kind, None, Reason.UNKNOWN, message)


def _silence(witness: Witness, observed: Observed, now: datetime) -> str:
    """Say who does not answer; empty if the witness does."""
    if witness is Witness.API_SERVER or (witness is Witness.LOCK_HOLDER and _has_live_leader(observed, now)):
        return ""
    if isinstance(observed.patroni, Unknown):
        return "Patroni is unreachable"
    if witness is Witness.ANY_MEMBER:
        return ""
    asked = [one for one in observed.instances if (one.running if witness is Witness.EACH_MEMBER else one.is_leader)]
    if not asked:
        return "the cluster has no leader"
    silent = [one.name for one in asked if one.status is None or one.status.state == "unknown"]
    return f"no answer from {', '.join(silent)}" if silent else ""


def _has_live_leader(observed: Observed, now: datetime) -> bool:
    """A primary answers for itself even while its store is unreachable."""
    leaders = (one for one in observed.instances if one.is_leader or one.role == "master")
    if any(one.status is not None and one.status.state == "running" for one in leaders):
        return True
    return any(lock.renewed is not None and now - lock.renewed < FRESH_LOCK for lock in observed.known_state.locks)


def bridged(
    status: dict[str, Any], stored: Mapping[str, Any], gaps: Gaps, now: float, *, only_waits: bool = False
) -> tuple[dict[str, Any], Gaps]:
    """Keep the stored conditions whose evidence ended less than :data:`GRACE` ago. Returns the gaps for the next call.

    Nothing is kept for a new generation, or when the database is known to be down. ``only_waits`` is true if the
    plan changes nothing and holds nothing back. Waiting for the evidence is then no progress.
    """
    new, old = _by_type(status), _by_type(stored)
    if status["observedGeneration"] != stored.get("observedGeneration") or new["Ready"]["status"] == "False":
        return status, {}
    ended = (kind for kind in new if kind in old and new[kind]["reason"] == Reason.UNKNOWN != old[kind].get("reason"))
    gaps = {kind: gaps.get(kind, now) for kind in ended}
    kept = {kind: old[kind] for kind, since in gaps.items() if now < since + GRACE}
    if ConditionType.DEGRADED in kept:
        return dict(stored), gaps  # no member answers, so the rest of the status is no news either
    if not kept:
        return status, gaps
    if only_waits and old.get(ConditionType.PROGRESSING, {}).get("status") == "False":
        kept[ConditionType.PROGRESSING] = old[ConditionType.PROGRESSING]
    version = status["runningVersion"] or stored.get("runningVersion", "")
    audit = {AUDIT: stored[AUDIT]} if AUDIT in stored else {}
    return {**status, **audit, "runningVersion": version, "conditions": list((new | kept).values())}, gaps


def _by_type(status: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    return {condition.get("type"): condition for condition in status.get("conditions") or ()}
