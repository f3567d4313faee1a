"""``Rebuild``: a replica discards its data, and copies it again from a healthy leader.

Patroni reinitializes the replica on its volume. Damaged data can also stop Patroni. So a replica whose container is in
a crash loop, or whose Patroni stays silent, gets new volumes instead, which needs no process in its pod.

Invariant: a rebuild asks Patroni at most twice, and replaces the volumes at most once. If the cure is another
operation, the rebuild stays pending or fails, because that operation would wait for a running one.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import OperationStep, PostgresOperation
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.new_volumes import replace_volumes
from pgherd.plan.operations.pod_job import is_paused
from pgherd.plan.operations.progress import Progress, failed, pending, running, succeeded
from pgherd.plan.operations.steps import COPYING, RebuildMember
from pgherd.plan.previous_data.decision import Cause, Deletion
from pgherd.plan.previous_data.guard import why_not_delete

COPY, COPY_AGAIN, NEW_VOLUME = "copy", "copy again", "new volume"
SHOWS_WITHIN = timedelta(seconds=20)
"""Until then, a member may still report that it streams. A second request would cancel the first one."""
MAX_SILENCE = 60.0
"""Seconds for which Patroni may not answer before its member gets new volumes."""
NO_LEADER = "there is no healthy leader to copy from"


def rebuild(cluster: Cluster, operation: PostgresOperation) -> Progress:
    """Reinitialize the replica, and wait until it streams."""
    name = operation.spec.arguments.get("member", "")
    instance = next((instance for instance in cluster.observed.instances if instance.name == name), None)
    begun = operation.step(NEW_VOLUME) or operation.step(COPY_AGAIN) or operation.step(COPY)
    if instance is None:
        return _without_pod(cluster, name, has_begun=begun is not None)
    if instance.is_leader:
        if begun is not None and _has_restarted(instance, begun):
            return succeeded(f"{name} has a new copy, and has become the leader")
        return failed(f"{name} is the leader; request a Switchover first")
    if begun is None:
        return _begin(cluster, operation, instance)
    if begun.name == NEW_VOLUME:
        return _follow_new_volume(cluster, operation, instance, begun)
    return _follow_patroni(cluster, operation, instance, begun)


def _without_pod(cluster: Cluster, name: str, *, has_begun: bool) -> Progress:
    key, statefulset = cluster.observed.key, cluster.observed.statefulset
    if name not in (f"{key.name}-{ordinal}" for ordinal in range(statefulset.spec.replicas if statefulset else 0)):
        return failed(f"there is no member {name}")
    message = f"{name} has no pod yet. If that lasts, see kubectl -n {key.namespace} describe statefulset {key.name}"
    return running(message) if has_begun else pending(message)


def _begin(cluster: Cluster, operation: PostgresOperation, instance: Instance) -> Progress:
    name, leader = instance.name, _source(cluster)
    if leader is None:
        return pending(_without_leader(cluster))
    if awaited := _only_follower_until(cluster, instance):
        return pending(f"{name} is the only replica with the data until {awaited} has finished its copy")
    if fault := _beyond_patroni(instance):
        if obstacle := _against_new_volume(cluster, instance):
            return pending(f"{fault}, so it needs a new volume, but {obstacle}")
        return _replace_volumes(cluster, operation, instance, fault)
    if absence := _absence(cluster, instance):
        return pending(absence)
    step = OperationStep(name=COPY, before={"started": instance.started_at, "leader": leader.name})
    return running(f"{name} copies the data of {leader.name}", step, _reinitialize(operation, instance))


def _follow_patroni(
    cluster: Cluster, operation: PostgresOperation, instance: Instance, begun: OperationStep
) -> Progress:
    """Wait for the copy that Patroni makes. Ask again, or replace the volumes, if it makes none."""
    can_copy = _source(cluster) is not None
    if can_copy and (fault := _beyond_patroni(instance)):
        if obstacle := _against_new_volume(cluster, instance):
            return failed(f"{fault}, so it needs a new volume, but {obstacle}. Then request the rebuild again")
        return _replace_volumes(cluster, operation, instance, fault)
    if not can_copy or not _is_idle(instance, begun) or begun.age(cluster.now) <= SHOWS_WITHIN:
        return _await_copy(cluster, instance, begun)
    if begun.name == COPY_AGAIN:
        cause = instance.start_failure or f"its state is {_state(instance)}"
        return failed(f"{instance.name} has no new copy after two requests: {cause}. {_logs(cluster, instance)}")
    step = OperationStep(name=COPY_AGAIN, before=begun.before)
    message = f"{instance.name} copies the data: not begun yet"
    return running(message, step, _reinitialize(operation, instance, repeated=True))


def _replace_volumes(cluster: Cluster, operation: PostgresOperation, instance: Instance, fault: str) -> Progress:
    claims = cluster.observed.claims_of(instance.name).values()
    uids = ",".join(claim.metadata.uid for claim in claims)
    step = OperationStep(name=NEW_VOLUME, before={"started": instance.started_at, "pod": instance.uid, "claims": uids})
    acts = replace_volumes(cluster.observed, instance, claims, operation.reason)
    return running(f"{fault}, so it gets a new volume", step, *acts)


def _follow_new_volume(
    cluster: Cluster, operation: PostgresOperation, instance: Instance, begun: OperationStep
) -> Progress:
    """Delete the recorded claims and the pod until they are gone, and wait for the first copy of the new pod."""
    name, uids = instance.name, begun.before.get("claims", "").split(",")
    old = [claim for claim in cluster.observed.claims_of(name).values() if claim.metadata.uid in uids]
    if old or instance.uid == begun.before.get("pod"):
        message = f"the previous volume of {name} is being deleted. If that lasts, see {_describe(cluster, instance)}"
        return running(message, None, *replace_volumes(cluster.observed, instance, old, operation.reason))
    if _is_crashing(instance):
        return failed(f"{name} is in a crash loop on its new volume too. {_logs(cluster, instance)} --previous")
    if is_paused(cluster) and _state(instance) == "stopped":
        return failed(f"{name} has a new volume, but {_paused(cluster)}. The copy then begins by itself")
    return _await_copy(cluster, instance, begun)


def _await_copy(cluster: Cluster, instance: Instance, begun: OperationStep) -> Progress:
    """Succeed once the replica streams. Until then, the message changes only with the copy's progress."""
    name, has_restarted = instance.name, _has_restarted(instance, begun)
    if has_restarted and instance.is_healthy and instance.streams:
        return succeeded(f"{name} has a new copy and follows the leader")
    if _source(cluster) is None:
        return running(_without_leader(cluster))
    if absence := _absence(cluster, instance):
        return running(absence)
    if instance.member is not None and instance.member.copying:
        return running(f"{name} copies the data: {instance.member.copying}")
    if instance.start_failure:
        return running(f"{name}: {instance.start_failure}. {_logs(cluster, instance, if_it_lasts=True)}")
    if has_restarted:
        return running(f"{name} has a new copy, and does not stream yet. {_logs(cluster, instance, if_it_lasts=True)}")
    return running(f"{name} copies the data: {_state(instance) if _state(instance) in COPYING else 'not begun yet'}")


def _reinitialize(operation: PostgresOperation, instance: Instance, *, repeated: bool = False) -> RebuildMember:
    return RebuildMember(
        reason=operation.reason,
        member=instance.name,
        address=instance.address,
        started_at=instance.started_at,
        repeated=repeated,
    )


# The state of the replica


def _source(cluster: Cluster) -> Instance | None:
    leader = cluster.observed.leader
    return leader if leader is not None and leader.is_confirmed_leader else None


def _state(instance: Instance) -> str:
    return instance.member.state if instance.member else "not started yet"


def _has_restarted(instance: Instance, begun: OperationStep) -> bool:
    """True if the server has started after the request. One that was still starting then had no start time yet."""
    if instance.started_at in ("", begun.before.get("started")):
        return False
    if begun.before.get("started") or begun.name == NEW_VOLUME or not begun.start_time:
        return True
    return datetime.fromisoformat(instance.started_at) >= datetime.fromisoformat(begun.start_time)


def _is_idle(instance: Instance, begun: OperationStep) -> bool:
    """True if Patroni answers, and neither makes a copy nor runs a server on one."""
    if instance.status is None or _has_restarted(instance, begun):
        return False
    return {_state(instance), instance.status.state}.isdisjoint((*COPYING, "unknown"))


def _is_crashing(instance: Instance) -> bool:
    return not instance.running and "CrashLoopBackOff" in instance.trouble


def _beyond_patroni(instance: Instance) -> str:
    """Return why Patroni cannot reinitialize the replica, if a new volume may help. Otherwise empty."""
    if instance.lost or instance.terminating:
        return ""
    if _is_crashing(instance):
        return f"{instance.name} is in a crash loop"
    is_silent = instance.status is None and (instance.silent_for or 0.0) >= MAX_SILENCE
    return f"{instance.name} does not answer" if is_silent and not instance.waits_for_store else ""


def _only_follower_until(cluster: Cluster, instance: Instance) -> str:
    """Name a member whose copy is under way, if a rebuild now would leave the data on the leader's volume alone."""
    others = [one for one in cluster.observed.instances if one is not instance and not one.is_leader]
    if not (instance.is_healthy and instance.streams) or any(one.is_healthy and one.streams for one in others):
        return ""
    return next((one.name for one in others if one.status is not None and one.member and one.member.copying), "")


# Obstacles and their cures


def _against_new_volume(cluster: Cluster, instance: Instance) -> str:
    """Return why the replica's claims must not be deleted, with the cure. Empty if they may."""
    observed = cluster.observed
    if kept := why_not_delete(observed, {instance.name}, Deletion(Cause.REBUILD)):
        return kept
    if fault := cluster.context.verdicts.against_new_pods:
        return f"no new pod would start: {fault}"
    if is_paused(cluster):
        return _paused(cluster)
    if not observed.claims_of(instance.name):
        return "its claims were not found. To fix: delete them and the pod yourself"
    return ""


def _absence(cluster: Cluster, instance: Instance) -> str:
    """Return why the replica's Patroni cannot be asked. It omits Kubernetes' reasons, which keep changing."""
    name = instance.name
    if instance.lost:
        return f"the node of {name} is unreachable. To fix: bring it back, or kubectl delete node {instance.node}"
    if instance.terminating:
        return f"the pod {name} is still terminating. If that lasts, see {_describe(cluster, instance)}"
    if not instance.running:
        return f"the container of {name} does not run. If that lasts, see {_describe(cluster, instance)}"
    if instance.status is None:
        return f"Patroni in {name} does not answer yet. {_logs(cluster, instance, if_it_lasts=True)}"
    return ""


def _without_leader(cluster: Cluster) -> str:
    return f"{NO_LEADER}. If none returns, pgherd status {cluster.observed.key.name} names the fix"


def _paused(cluster: Cluster) -> str:
    return f"Patroni is paused. To fix: pgherd resume {cluster.observed.key.name}"


def _describe(cluster: Cluster, instance: Instance) -> str:
    return f"kubectl -n {cluster.observed.key.namespace} describe pod {instance.name}"


def _logs(cluster: Cluster, instance: Instance, *, if_it_lasts: bool = False) -> str:
    command = f"pgherd logs {cluster.observed.key.name} --member {instance.ordinal}"
    return f"{'If that lasts, see' if if_it_lasts else 'See'} {command}"
