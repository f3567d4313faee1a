"""Derives the ReplicaService condition from the labels by which the Service selects pods, and their members' state."""

from __future__ import annotations

from collections.abc import Sequence

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.conditions.details import Details
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.services import Service
from pgherd.facts.observed import Observed
from pgherd.facts.reads import LAGGING, SERVING
from pgherd.plan.plan import DerivedCondition
from pgjobs.keys import READS

_KIND = ConditionType.REPLICA_SERVICE


def _is_up(pod: Instance) -> bool:
    """A member's own answer is newer than what it has published."""
    return pod.status.state in ("running", "unknown") if pod.status is not None else pod.is_healthy


def replica_service_conditions(observed: Observed, members: int | None) -> Sequence[DerivedCondition]:
    """Return the condition; none if the cluster should have no members. The message has no changing figures."""
    name = f"{observed.key.name}-repl"
    service = observed.child("Service", name)
    if not members or not isinstance(service, Service) or not isinstance(observed.manifest, Postgresql):
        return ()
    is_limited = READS in service.spec.selector
    ready = [pod for pod in observed.instances if pod.ready and not pod.terminating]
    selected = [pod for pod in ready if (pod.reads == SERVING if is_limited else pod.role == "replica")]
    # Without a readiness probe, a pod is ready whatever PostgreSQL does. If no member answers, nothing more is known.
    is_known = isinstance(observed.patroni, PatroniCluster)
    failing = [pod.name for pod in selected if is_known and (pod.is_unresponsive or not _is_up(pod))]
    targets = [pod for pod in selected if pod.name not in failing]
    lagging = [pod.name for pod in observed.instances if is_limited and pod.reads == LAGGING]
    left_out = f"; left out by spec.maxReplicaLag: {', '.join(lagging)}" if lagging else ""
    left_out += f"; selected, but not serving: {', '.join(failing)}" if failing else ""
    if any(pod.role != "master" for pod in targets):
        message = f"Service {name} leads to {', '.join(pod.name for pod in targets)}{left_out}"
        return (DerivedCondition(_KIND, True, Reason.REPLICAS_SERVE, message),)
    if targets:
        reason, message = Reason.PRIMARY_SERVES, f"Service {name} leads to the primary"
    else:
        reason, message = Reason.NO_ENDPOINTS, f"Service {name} leads to no pod{' that serves' if failing else ''}"
    fix = "" if is_limited else ". With spec.maxReplicaLag, it would fall back to the primary"
    if members == 1:
        message += f", because the cluster has one member{fix}"
        return (DerivedCondition(_KIND, False, Reason.SINGLE_MEMBER, message),)
    message += f", because no replica is available{left_out}{fix}"
    return (DerivedCondition(_KIND, False, reason, message, details=Details(replicas_lag=bool(lagging))),)
