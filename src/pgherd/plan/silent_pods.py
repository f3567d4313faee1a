"""Takes the pods of a silent node out of their Services, and replaces a pooler that was entirely on such nodes.

Kubernetes does the first after 50 s and the second after 350 s. A new primary is usually writable long before.

Invariant: a pod counts as silent only on three facts. Its node is late with its heartbeat, its address does not answer,
and a *witness* does: a pod of the cluster on a punctual node. So a stopped kubelet, an outage of the API server and a
broken network of the operator each change nothing.

The operator writes the pod's condition ``Ready``, which the kubelet corrects if the node is running after all. Deleting
the pod or removing a label would outlast a mistake, and the scheduler could put the replacement on the same node.

After a partition, the kubelet has needed up to 30 s for that, probably because its watch backs off. So the operator
takes its own mark back when the pod accepts connections again. The pod is then as Kubernetes alone would have left it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from pgherd.facts.objects.pods import Pod
from pgherd.facts.poolers import LABEL

MEMBERS = ""
REASON = "NodeSilent"
"""Reason of the event, and of the pod's condition ``Ready``."""


@dataclass(frozen=True)
class Suspicion:
    """A pod on a late node. It is silent if it does not answer while one of the ``witnesses`` does.

    With ``replace`` it is then deleted. Otherwise it is marked as not ready.
    """

    pod: Pod
    witnesses: Sequence[Pod]
    replace: bool = False

    def is_confirmed(self, reachable: Mapping[str, bool]) -> bool:
        is_silent = reachable.get(self.pod.metadata.name) is False
        return is_silent and any(reachable.get(witness.metadata.name) for witness in self.witnesses)


def suspicions(cluster: str, pods: Sequence[Pod], late: Collection[str], lost: Collection[str]) -> list[Suspicion]:
    """Return what to check among a cluster's pods. ``late`` nodes missed a heartbeat; ``lost`` ones are not ready."""
    serving = [(pod, group) for pod in pods if (group := _group(cluster, pod)) is not None]
    ready = [(pod, group) for pod, group in serving if pod.ready]
    punctual = [(pod, group) for pod, group in ready if pod.spec.node_name not in late]
    found = []
    for pod, group in serving:
        if pod.spec.node_name not in late:
            continue
        if pod.ready:
            # Only its own group, because a network policy may keep the operator from another one.
            found.append(Suspicion(pod, [other for other, its in punctual if its == group]))
        elif group != MEMBERS and pod.spec.node_name in lost and all(its != group for _, its in ready):
            # Not earlier, because the scheduler would put the new pod on the same node.
            found.append(Suspicion(pod, [other for other, _ in punctual], replace=True))
    return [suspicion for suspicion in found if suspicion.witnesses]


def may_return(pod: Pod, late: Collection[str], lost: Collection[str]) -> bool:
    """True if only the operator's mark keeps the pod from being ready, and Kubernetes has not given its node up."""
    objections = [(one.type, one.reason) for one in pod.status.conditions if one.status != "True"]
    is_given_up = pod.spec.node_name in late and pod.spec.node_name in lost
    return objections == [("Ready", REASON)] and not is_given_up and not pod.metadata.deleting


def _group(cluster: str, pod: Pod) -> str | None:
    """Return :data:`MEMBERS` or the name of the pod's pooler. None if no Service leads to the pod."""
    if pod.metadata.deleting or not pod.status.pod_ip:
        return None
    prefix, _, ordinal = pod.metadata.name.rpartition("-")
    return pod.metadata.labels.get(LABEL) or (MEMBERS if prefix == cluster and ordinal.isdigit() else None)
