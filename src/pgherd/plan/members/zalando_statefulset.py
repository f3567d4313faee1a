"""Compares the Zalando operator's StatefulSet with the desired one, and decides whether its pods can stay."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.instances import Instance
from pgherd.facts.objects.view import fields
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.plan.apply import is_foreign
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.immutable import immutable_difference
from pgherd.plan.comparison.template import template_of
from pgherd.plan.comparison.zalando_children import child_differences
from pgherd.plan.comparison.zalando_template import roll_reasons


def pod_reasons(cluster: Cluster, current: StatefulSet) -> tuple[str, ...]:
    """Return why the pods of a StatefulSet without our digest must be recreated; empty if they can stay."""
    lazy = bool(cluster.config.enable_lazy_spilo_upgrade)
    return roll_reasons(fields(current.spec.template), cluster.statefulset["spec"]["template"], lazy=lazy)


def statefulset_differences(cluster: Cluster, current: StatefulSet) -> tuple[str, ...]:
    """Return the fields of the Zalando operator's StatefulSet that must change."""
    immutable = immutable_difference(current, cluster.statefulset)
    return (
        *filter(None, (immutable,)),
        *pod_reasons(cluster, current),
        *child_differences(current, cluster.statefulset),
    )


def is_unmarked(current: StatefulSet) -> bool:
    """True if another operator wrote the template, so that its pods have no reliable digest."""
    return is_foreign(current) or not _digest(current)


def unmarked_pods(cluster: Cluster, current: StatefulSet) -> Iterator[Instance]:
    """Yield the pods that are assumed to match the current template of such a StatefulSet.

    After a rollback, the Zalando operator changes the template but keeps our annotations. The template and its new pods
    then have the same stale digest.
    """
    for instance in cluster.observed.instances:
        if instance.template in ("", _digest(current)) and not instance.flagged and not instance.terminating:
            yield instance


def _digest(current: StatefulSet) -> str:
    return template_of({"spec": {"template": fields(current.spec.template)}})
