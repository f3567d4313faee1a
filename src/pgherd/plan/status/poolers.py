"""The problems of a cluster's connection poolers."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from pgherd.api.conditions import ConditionType
from pgherd.plan.status.facts import StatusFacts

PATIENCE = timedelta(seconds=15)
"""Time for a Service to lead to a new primary, and for a pooler to notice that."""


def pooler_problems(facts: StatusFacts, now: datetime) -> Iterator[str]:
    """Yield the poolers whose pods do not run, and the pods that cannot reach a primary that works."""
    observed = facts.observed
    yield from (pooler.problem for pooler in observed.poolers if pooler.problem)
    cut_off = [gate for gate in observed.primary_gates if gate.unreachable_for >= PATIENCE.total_seconds()]
    if cut_off and _has_been_ready(facts, now):
        pods = sorted(gate.pod for gate in cut_off)
        # Deleting the pod of a sidecar would stop a member.
        restart = "" if any(gate.is_sidecar for gate in cut_off) else f", or run: kubectl delete pod {' '.join(pods)}"
        namespace = f" -n {observed.key.namespace}" if restart else ""
        check = f"check Service {observed.key.name} and the network policies"
        if error := next((gate.error for gate in cut_off if gate.error), ""):
            check = (
                f"a query through PgBouncer fails ({error}); check spec.connectionPooler.parameters and the pod's log"
            )
        problem = f"connection pooler {cut_off[0].pooler} cannot reach the primary from {', '.join(pods)}"
        yield f"{problem}; {check}{restart}{namespace}"


def _has_been_ready(facts: StatusFacts, now: datetime) -> bool:
    leader = facts.observed.leader
    stored = (one for one in facts.previous.get("conditions") or () if one.get("type") == ConditionType.READY)
    ready = next(stored, None)
    if leader is None or not leader.is_healthy or ready is None or ready.get("status") != "True":
        return False
    return now - datetime.fromisoformat(ready["lastTransitionTime"]) >= PATIENCE
