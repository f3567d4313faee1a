"""Reports a bootstrap that is stuck, with advice on finding the cause.

Patroni first contacts the API server, and retries forever if it is refused, without opening its own port. The operator
can read neither the service account's permissions nor pod logs. It therefore detects the symptoms: a long-running
container, no Patroni objects and no role label on any pod.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from pgherd.desired.pods.service_account import account_name
from pgherd.facts.patroni_state import StateKey
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgjobs.values import parse_time

PATIENCE = 180.0
"""Seconds after a pod's start. Patroni normally creates its first object within a few seconds."""


def plan_bootstrap(cluster: Cluster) -> Iterator[Blocked]:
    observed = cluster.observed
    if cluster.context.store.is_etcd or not isinstance(observed.patroni, Unknown):
        return
    written = any(one.key in (StateKey.CONFIG, StateKey.LEADER) for one in observed.known_state.objects)
    if written or any(instance.role for instance in observed.instances):
        return
    running = {instance.name for instance in observed.instances if instance.running and not instance.terminating}
    late = sorted(
        pod.metadata.name
        for pod in observed.pods
        if pod.metadata.name in running and _seconds_since(pod.status.start_time, cluster.now) >= PATIENCE
    )
    if late:
        account, namespace = account_name(cluster.context), observed.key.namespace
        yield Blocked(
            "the first start",
            f"Patroni in {late[0]} runs, does not answer, and has written no object in Kubernetes. Most often its "
            f"ServiceAccount {account} lacks permissions: the role in RoleBinding {account} must exist and allow "
            "what Patroni needs (pgherd's chart and plain manifests have it). pgherd logs shows the refused requests. "
            f"Check with: kubectl auth can-i --list -n {namespace} --as=system:serviceaccount:{namespace}:{account}",
            alarm=True,
        )


def _seconds_since(time: str | None, now: datetime) -> float:
    return (now - (parse_time(time) or now)).total_seconds()
