"""Explains why a member is unhealthy, using messages from PostgreSQL, its container or Kubernetes."""

from __future__ import annotations

import re
from datetime import datetime, timedelta

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.instances import Instance
from pgherd.facts.members import HEALTHY_STATES
from pgherd.facts.objects.pods import Pod
from pgherd.facts.observed import Observed
from pgherd.facts.reports.replication_reports import fault_of_new_copy
from pgherd.plan.explain.replication_faults import explain

PROMOTED_WITHIN = timedelta(seconds=30)
"""Time for which a restarted server may run as a replica before Patroni promotes it."""
_UNKNOWN_RECORD = re.compile(r"resource manager with ID \d+ not registered")
_NO_LIBRARY = re.compile(r'could not access file "([^"]+)"')
_NO_LOCALE = re.compile(r'invalid locale name "([^"]+)"')


def cause(observed: Observed, instance: Instance) -> str:
    """Return why the member is unhealthy; empty if unknown, which is normal during start-up."""
    parts = (*observed.claims_of(instance.name).values(), observed.child("Pod", instance.name))
    refusal = next(filter(None, map(observed.refusal_of, parts)), "")
    error = _with_fix(observed, instance.start_failure or instance.trouble)
    return refusal or _lingering_sidecars(observed, instance) or error or _missing_volume(observed, instance)


def state(observed: Observed, instance: Instance) -> str:
    """The cause, or else the member's state as Patroni names it."""
    if found := cause(observed, instance):
        return found
    if instance.member is None:
        return "not known to Patroni"
    if instance.member.is_healthy and (doubt := _doubt(instance)):
        return doubt
    if instance.member.is_unproven and instance.member.state in HEALTHY_STATES:
        if fault := fault_of_new_copy(instance.member):
            return explain(observed.key.name, instance.member, fault, complete_until=0)
        return _doubt(instance) or "its new copy of the data has not caught up yet"
    copying = "copying its data" if instance.member.copying else ""
    return instance.member.waits_for_copy or copying or instance.member.state or "starting"


def _doubt(instance: Instance) -> str:
    """Return what contradicts a healthy state in Patroni's store; empty if nothing does."""
    if instance.is_unresponsive:
        return "does not answer"
    if instance.status is not None and instance.status.is_down:
        return instance.status.state
    if instance.terminating or not instance.running:
        return "its pod is stopping" if instance.terminating else "its container is not running"
    if instance.refuses_writes:
        return "still in recovery"
    if instance.awaits_first_answer:
        return "has not answered since its container started"
    return "does not stream" if instance.is_rejoining else ""


def causes_of_all(observed: Observed) -> str:
    """Why no member runs, each cause once; empty if one runs, or if the cause of none is known."""
    if any(instance.is_healthy for instance in observed.instances):
        return ""
    causes = (*(cause(observed, instance) for instance in observed.instances), why_missing(observed))
    return "; ".join(dict.fromkeys(filter(None, causes)))


def why_missing(observed: Observed) -> str:
    """Return why members have no pod, or where to read that; empty if nothing is known to be wrong."""
    refusal, unread = observed.refusal_of(observed.statefulset), observed.refusals.unread
    return refusal or (unread and f"{unread}; kubectl get events -n {observed.key.namespace} may show the cause")


def why_no_leader(observed: Observed, desired: int | None, now: datetime) -> str:
    """Explain a missing leader when no member has reported an error."""
    if len(observed.instances) == 1 and _is_restarting(observed.instances[0], now):
        if desired == 1:
            return "the only member is restarting"
        if observed.volumes.first_to_start().is_newest:
            return "the last leader is starting"
    return (
        "Patroni has found no member that it can promote. If this persists, pgherd failover "
        f"{observed.key.name} --to MEMBER shows what would be lost and then promotes that member"
    )


def _is_restarting(instance: Instance, now: datetime) -> bool:
    if not instance.is_healthy or not instance.started_at:
        return True
    return now - datetime.fromisoformat(instance.started_at) < PROMOTED_WITHIN


def _missing_volume(observed: Observed, instance: Instance) -> str:
    """Report an unbound claim, which the pod's own status does not show."""
    claim = next((one for one in observed.claims_of(instance.name).values() if not one.spec.volume_name), None)
    if instance.running or instance.node or claim is None:
        return ""
    kind = f", StorageClass {claim.spec.storage_class_name}" if claim.spec.storage_class_name else ""
    return f"waits for its volume: PersistentVolumeClaim {claim.metadata.name} is not bound{kind}"


def _with_fix(observed: Observed, error: str) -> str:
    """Add the field if the error comes from the manifest."""
    if not isinstance(observed.manifest, Postgresql):
        return error
    spec = observed.manifest.spec
    preloaded = (spec.postgresql.parameters or {}).get("shared_preload_libraries", "")
    if (library := _NO_LIBRARY.search(error)) and library[1] in re.split(r'[\s,"]+', preloaded):
        field = "spec.postgresql.parameters.shared_preload_libraries"
        return f"{error}. To fix: correct or remove {library[1]} in {field}, or use an image that has it"
    if _UNKNOWN_RECORD.search(error):
        return f"{error}. To fix: preload the extension that wrote this WAL, with spec.extensions.preload"
    if (locale := _NO_LOCALE.search(error)) and spec.patroni is not None:
        for option, value in (spec.patroni.initdb or {}).items():
            if value == locale[1]:
                return f"{error}. To fix: set spec.patroni.initdb.{option} to a locale of the image, such as C.UTF-8"
    return error


def _lingering_sidecars(observed: Observed, instance: Instance) -> str:
    """Name the containers that keep a deleted pod after PostgreSQL has stopped.

    A kubelet may report no container's end until all have ended, so Patroni's last state counts too. Deleting the pod
    again with a shorter grace period would not help: the kubelet keeps to the first one.
    """
    pod = observed.child("Pod", instance.name)
    if not isinstance(pod, Pod) or not instance.terminating or instance.lost:
        return ""
    database = pod.container(DATABASE_CONTAINER)
    containers = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    running = [one.name for one in containers if one.state.running is not None and one.name != DATABASE_CONTAINER]
    has_ended = database is not None and database.state.terminated is not None
    if not running or not (has_ended or instance.has_reported_stop):
        return ""
    return (
        f"PostgreSQL has stopped, but pod {instance.name} waits for container {' or '.join(running)} to end, for up "
        "to pod_terminate_grace_period. To avoid this wait, make each sidecar exit on SIGTERM"
    )
