"""Which events explain a missing pod. ``test_refused_pods.py`` gets them from the real controllers."""

from __future__ import annotations

from dataclasses import replace

from pgherd.facts.objects.pods import Pod, PodSpec, PodStatus
from pgherd.facts.observed import Observed
from pgherd.facts.refusals import Refusals
from pgherd.kube.client import Kube
from pgherd.kube.resources import EVENTS, NAMESPACES
from pgherd.observe.refusals import read_refusals
from pgherd.plan.explain.diagnosis import cause
from pgherd.plan.status.derive import derive_status
from tests.pgherd.plan.statuses import account, told
from tests.pgherd.plan.worlds import KEY, LEADER, NOW, observed


async def test_a_refusal_is_quoted_until_a_pod_was_created(local_kube: Kube) -> None:
    await local_kube.apply(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": KEY.namespace}})
    facts = account([], "Creating", spec={"numberOfInstances": 1})

    async def after(reason: str, minute: int) -> dict[str, str]:
        event = {
            "metadata": {"name": reason.lower(), "namespace": KEY.namespace},
            "involvedObject": {"uid": "uid-of-StatefulSet-acid-demo", "namespace": KEY.namespace},
            "reason": reason,
            "message": 'pods "acid-demo-0" is forbidden: exceeded quota: q',
            "lastTimestamp": f"2026-03-02T11:{minute}:00Z",
        }
        await local_kube.create(EVENTS, {"apiVersion": "v1", "kind": "Event", **event})
        seen = replace(facts.observed, refusals=await read_refusals(local_kube, facts.observed, NOW))
        return told(derive_status(replace(facts, observed=seen), NOW.isoformat()))

    refused = await after("FailedCreate", 30)
    assert refused["Degraded"].endswith("Kubernetes refuses a database pod: forbidden: exceeded quota: q")
    assert refused["Stalled"].startswith("Unknown Unhealthy"), "a quota may pass, like the wait for a node"
    assert await read_refusals(local_kube, observed([LEADER]), NOW) == Refusals()
    assert "quota" not in str(await after("SuccessfulCreate", 31))


def pending(seen: Observed, **spec: str) -> Observed:
    """Return the observation with the only member's pod as it is before any container is created."""
    (pod,) = seen.pods
    pod = Pod(metadata=pod.metadata, spec=PodSpec(**spec), status=PodStatus(phase="Pending"))
    return replace(seen, children={**seen.children, "Pod": {pod.metadata.name: pod}})


async def test_a_pod_whose_status_says_nothing_is_explained(local_kube: Kube) -> None:
    await local_kube.apply(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": KEY.namespace}})
    seen = observed([LEADER])

    async def explained(**spec: str) -> str:
        waiting = pending(seen, **spec)
        return cause(replace(waiting, refusals=await read_refusals(local_kube, waiting, NOW)), seen.instances[0])

    assert await explained(scheduler_name="default-scheduler") == ""
    assert await explained(scheduler_name="mine") == "Kubernetes refuses a node: no scheduler named mine has answered"
    event = {
        "metadata": {"name": "mount", "namespace": KEY.namespace},
        "involvedObject": {"uid": seen.instances[0].uid, "namespace": KEY.namespace},
        "reason": "FailedMount",
        "message": "driver name nfs not found",
        "lastTimestamp": "2026-03-02T11:59:00Z",
    }
    await local_kube.create(EVENTS, {"apiVersion": "v1", "kind": "Event", **event})
    assert await explained(node_name="node-1") == "Kubernetes refuses to start the pod: driver name nfs not found"
