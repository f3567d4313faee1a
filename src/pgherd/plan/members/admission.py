"""Makes a cluster that was restored from a backup of its namespace independent of its original.

Its members wait (:mod:`pgjobs.admission`), and the first matching row applies:

============================================  ================================================================
State                                         Step
============================================  ================================================================
A stopped pod is a copy, or is outdated       Replace it, once the StatefulSet is this cluster's own
Patroni's state is a copy, and a member runs  Stamp it, because it is in use
Patroni's state is a copy, and one has data   Delete the lock and the synchronous standbys, and stamp the rest
Patroni's state is a copy, and none has data  Delete it if ``spec.backup.recover`` applies, or else wait
Otherwise                                     Admit the members that have data. Empty ones follow by themselves
============================================  ================================================================

All restored data is unproven, so the volumes are then compared (:mod:`pgherd.plan.leadership.election`).

Invariant: a copied pod is not deleted before its member has reported. Its init container may still restore the files.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.admission import (
    all_are_stopped,
    awaits_data,
    copied_state,
    is_copied,
    is_foreign,
    is_held,
    request_of,
)
from pgherd.facts.instances import Instance
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import StateKey
from pgherd.plan.annotate import Changes, annotate, annotate_member
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import is_written, made_for, template_of
from pgherd.plan.explain.diagnosis import cause
from pgherd.plan.steps import Delete, Step, Wait
from pgjobs.admission import copied_from, is_stamped, stamp
from pgjobs.keys import COPY_OF, LAST_RESTORE

RECHECK = 2.0
RESTORED = "the cluster was restored from a backup of its namespace"


def plan_admission(cluster: Cluster) -> Iterator[Step]:
    """Take the next step towards the start of the members that wait."""
    observed = cluster.observed
    if not any(map(is_held, observed.instances)):
        return
    if _has_own_template(cluster) or not all_are_stopped(observed):
        yield from _next_steps(cluster)
    yield Wait(reason="members wait to be admitted", seconds=RECHECK)


def _next_steps(cluster: Cluster) -> Iterator[Step]:
    observed, state = cluster.observed, copied_state(cluster.observed)
    if outdated := [one for one in observed.instances if _is_outdated(cluster, one)]:
        if _has_own_template(cluster):
            yield from (_delete(observed, "Pod", one.name, one.uid) for one in outdated if _may_delete(one))
    elif state is None:
        yield from _admit(observed)
    elif any(one.status is not None for one in observed.instances):
        yield _stamp_state(state, {})
    elif awaits_data(observed):
        if _all_are_empty(observed) and _recovers(cluster, state):
            yield from _delete_rights(cluster)
            yield _delete(observed, cluster.context.store.objects, state.metadata.name, state.metadata.uid)
    elif all_are_stopped(observed) and observed.known_state.is_complete:
        yield from _delete_rights(cluster)
        # In etcd, the cluster has new keys, so the copy of the original's keys describes nothing.
        void = dict.fromkeys(("initialize", "config", "history")) if COPY_OF in state.metadata.annotations else {}
        yield _stamp_state(state, {**void, LAST_RESTORE: state.metadata.uid})


def describe_admission(observed: Observed) -> str:
    """Say what restored members wait for; empty if none waits."""
    held = list(filter(is_held, observed.instances))
    for instance in held:
        request = request_of(instance)
        if request is None:
            state = cause(observed, instance) or "its files may still be arriving"
            cure = f"kubectl delete pod -n {observed.key.namespace} {instance.name}"
            return f"{RESTORED}, and {instance.name} has not started ({state}). If its volume is complete: {cure}"
        if request.problem:
            return f"{RESTORED}, and {request.problem}"
    if awaits_data(observed) and _all_are_empty(observed):
        clone = "run pgherd delete, and create it with spec.clone: the original's cluster, uid and timestamp: latest"
        fix = f"repeat the restore with the volumes' contents, or {clone}"
        return f"{RESTORED}, but its volumes are empty. To fix: {fix}"
    return f"{RESTORED}, and its members start once it is separated from the original" if held else ""


def _has_own_template(cluster: Cluster) -> bool:
    current = cluster.observed.statefulset
    return current is not None and is_written(current, cluster.statefulset) and made_for(current) == cluster.context.uid


def _is_outdated(cluster: Cluster, instance: Instance) -> bool:
    """True if the pod must not start. One that has not reported yet would admit itself once the state is stamped."""
    if not is_held(instance) and not all_are_stopped(cluster.observed):
        return False
    is_current = instance.template == template_of(cluster.statefulset) and not is_foreign(cluster.observed, instance)
    return is_copied(instance) or not is_current


def _may_delete(instance: Instance) -> bool:
    return not instance.terminating and (request_of(instance) is not None or not is_copied(instance))


def _all_are_empty(observed: Observed) -> bool:
    requests = {one.ordinal: request_of(one) for one in observed.instances}
    desired = range(observed.statefulset.spec.replicas if observed.statefulset is not None else 0)
    return all((request := requests.get(ordinal)) and not request.has_data for ordinal in {*desired, *requests})


def _recovers(cluster: Cluster, state: View) -> bool:
    """True if a new cluster would continue the original's archive. In another namespace, it would start empty."""
    backup, origin = cluster.postgresql.spec.backup, copied_from(state.metadata.annotations, state.metadata.uid)
    return backup is not None and bool(backup.recover) and origin == cluster.observed.key.namespace


def _delete_rights(cluster: Cluster) -> Iterator[Step]:
    """Delete the state that names members or their addresses. Among Endpoints, the lock is the primary's object."""
    observed = cluster.observed
    for one in observed.known_state.objects:
        if one.key is not StateKey.CONFIG:
            yield _delete(observed, one.kind, one.name, one.uid)
    if cluster.context.pods_write_endpoints and (lock := observed.child("Endpoints", observed.key.name)):
        yield _delete(observed, "Endpoints", lock.metadata.name, lock.metadata.uid)


def _delete(observed: Observed, kind: str, name: str, uid: str) -> Step:
    return Delete(reason=RESTORED, kind=kind, namespace=observed.key.namespace, name=name, uid=uid)


def _stamp_state(state: View, changes: Changes) -> Step:
    stamped = {**changes, **stamp(state.metadata.namespace, state.metadata.uid)}
    return annotate(state, stamped, RESTORED, "take over Patroni's state")


def _admit(observed: Observed) -> Iterator[Step]:
    for instance in observed.instances:
        request = request_of(instance)
        if request is not None and request.has_data and not is_stamped(instance.annotations, instance.uid):
            changes = stamp(observed.key.namespace, instance.uid)
            reason = "its pod and Patroni's state are this cluster's own"
            yield annotate_member(observed, instance, changes, reason, "admit the member")
