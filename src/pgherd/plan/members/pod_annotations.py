"""Patches the template's annotations onto running pods, without a restart (spec objects 14.3).

Only the template's keys are managed. A removed key is known only while the live StatefulSet still has it. Removals are
therefore a separate concern that must succeed before the StatefulSet is written, which makes a crash in between safe.
New annotations block nothing. Patches are conditional on the pod's uid, because a replacement pod may have another
template.

The Zalando operator's pods have no template digest. They get one once pgherd has written the StatefulSet, so that later
template changes reach them.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.instances import WRITTEN_BY_OTHERS, Instance
from pgherd.facts.objects.view import fields
from pgherd.plan.annotate import annotate_member
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import is_written, template_of
from pgherd.plan.steps import Step
from pgjobs.keys import TEMPLATE_DIGEST

Changes = dict[str, str | None]
"""Annotation → value; None removes it."""


def plan_dropped_annotations(cluster: Cluster) -> Iterator[Step]:
    """Patch the pods that have an annotation that was removed from the template."""
    return (_patch(cluster, pod, changes) for pod, changes in _changes(cluster) if None in changes.values())


def plan_new_annotations(cluster: Cluster) -> Iterator[Step]:
    """Patch the pods that only need annotations added or updated."""
    return (_patch(cluster, pod, changes) for pod, changes in _changes(cluster) if None not in changes.values())


def _changes(cluster: Cluster) -> Iterator[tuple[Instance, Changes]]:
    statefulset = cluster.statefulset
    template = statefulset["spec"]["template"]
    annotations = template["metadata"].get("annotations", {})
    desired = {key: value for key, value in annotations.items() if key not in WRITTEN_BY_OTHERS}
    current = cluster.observed.statefulset
    previous = set(fields(current.spec.template).get("metadata", {}).get("annotations") or {}) if current else set()
    previous -= WRITTEN_BY_OTHERS
    taken_over = current is not None and is_written(current, statefulset)
    for instance in cluster.observed.instances:
        changes: Changes = {key: value for key, value in desired.items() if instance.annotations.get(key) != value}
        changes |= {key: None for key in previous if key not in desired and key in instance.annotations}
        if taken_over and not instance.template:
            changes[TEMPLATE_DIGEST] = template_of(statefulset)
        if changes and not instance.terminating:
            yield instance, changes


def _patch(cluster: Cluster, pod: Instance, changes: Changes) -> Step:
    what = f"set annotations {', '.join(sorted(changes))}"
    return annotate_member(cluster.observed, pod, changes, "the annotations of the pod template changed", what)
