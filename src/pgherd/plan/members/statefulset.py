"""Updates the StatefulSet in place, or replaces it if an immutable field changes.

Invariant: neither restarts a pod. The update strategy is ``OnDelete``. For a new claim template, selector or pod
management policy, the StatefulSet is deleted with its pods orphaned. The next pass creates it again, also after a
crash, and it adopts the pods by its selector.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.facts.objects.workloads import StatefulSet
from pgherd.plan.apply import difference, is_foreign, refuse_other_program, taking_over
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.immutable import immutable_difference
from pgherd.plan.comparison.template import is_new_template
from pgherd.plan.members.scaling import Scale
from pgherd.plan.members.zalando_statefulset import statefulset_differences
from pgherd.plan.pair.cluster_role import start_hold
from pgherd.plan.pair.observation import needs_source_archive
from pgherd.plan.plan import NEW_TEMPLATE, START, Blocked
from pgherd.plan.rollout_slots import after_others
from pgherd.plan.steps import Apply, Delete, Manifest, Step, Wait
from pgherd.plan.stopping.consumers import plan_consumers
from pgherd.plan.stopping.last_leader import plan_hibernation_mark
from pgherd.plan.stopping.stale_state import plan_stale_state
from pgherd.plan.stopping.start_mark import plan_start_mark
from pgherd.plan.stopping.start_order import why_not_start

RECHECK = 5.0
RECHECK_MISSING = 10.0


def plan_pods(cluster: Cluster, scale: Scale) -> Iterator[Step | Blocked]:
    """Write the StatefulSet with the replica count that ``scale`` allows in this pass."""
    manifest = cluster.statefulset
    current = cluster.observed.statefulset
    if current is not None and current.metadata.deleting:
        yield Wait(reason="the StatefulSet is being replaced", seconds=RECHECK)
        return
    refuse_other_program(cluster, manifest)
    check = cluster.context.template_check
    renews = current is not None and is_new_template(current, manifest)
    if check.holds_template or (renews and check.holds_changes):
        return  # the concern of the check reports why
    is_untried = renews and cluster.context.failed_change is None
    held = (_not_yet(cluster) or after_others(cluster, NEW_TEMPLATE)) if is_untried else None
    if current is not None and (field := immutable_difference(current, manifest)):
        yield from (held,) if held else _replace(current, field)
        return
    if first := tuple(plan_stale_state(cluster)):
        yield from first
        return
    is_stopped = current is None or not current.spec.replicas
    if is_stopped and manifest["spec"]["replicas"] and (refusal := _start_refusal(cluster)):
        yield refusal
        return
    yield from plan_consumers(cluster)
    yield from plan_hibernation_mark(cluster, scale.replicas)
    yield from plan_start_mark(cluster, scale.replicas)
    manifest = {**manifest, "spec": {**manifest["spec"], "replicas": scale.replicas}}
    if renews and cluster.context.verdicts.against_new_pods:
        yield Wait(reason="waiting for the missing object", seconds=RECHECK_MISSING)  # its creation causes no event
    for step in _write(cluster, current, manifest):
        yield held or replace(step, changes_template=is_untried)
    yield from scale.items


def _start_refusal(cluster: Cluster) -> Blocked | None:
    reason = why_not_start(cluster)
    return Blocked(START, reason, alarm=True) if reason else start_hold(cluster)


def _not_yet(cluster: Cluster) -> Blocked | None:
    """Block a template from which a deleted pod could not start, or could not read the source's archive."""
    if needs_source_archive(cluster.observed, cluster.context):
        return Blocked(NEW_TEMPLATE, "the members need the source's archive until the promotion")
    missing = cluster.context.verdicts.against_new_pods
    return Blocked(NEW_TEMPLATE, str(missing)) if missing else None


def _replace(current: StatefulSet, field: str) -> Iterator[Step]:
    yield Delete(
        reason=f"{field} changed, which Kubernetes allows only for a new StatefulSet",
        kind="StatefulSet",
        namespace=current.metadata.namespace,
        name=current.metadata.name,
        uid=current.metadata.uid,
        propagation="Orphan",
        leaves="its pods",
    )
    yield Wait(reason="the StatefulSet is being replaced", seconds=RECHECK)


def _write(cluster: Cluster, current: StatefulSet | None, manifest: Manifest) -> Iterator[Apply]:
    fewer = current is not None and manifest["spec"]["replicas"] < current.spec.replicas
    if current is not None and is_foreign(current):
        if differences := statefulset_differences(cluster, current):
            yield replace(taking_over(current, manifest, differences), ends_replicas=fewer)
    elif reason := difference(current, manifest, cluster.observed.learned):
        yield Apply(reason=reason, manifest=manifest, exists=current is not None, ends_replicas=fewer)
