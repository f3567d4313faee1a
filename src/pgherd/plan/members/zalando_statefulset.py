"""The StatefulSet that the former operator wrote: in what it differs from ours, and whether its pods may stay."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.instances import Instance
from pgherd.facts.view import fields
from pgherd.facts.workloads import StatefulSet
from pgherd.plan.apply import is_foreign
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.immutable import immutable_difference
from pgherd.plan.comparison.template import template_of
from pgherd.plan.comparison.zalando_children import child_differences
from pgherd.plan.comparison.zalando_template import roll_reasons


def pod_reasons(cluster: Cluster, current: StatefulSet) -> tuple[str, ...]:
    """Why the pods of a StatefulSet without our digest must be made anew; empty when they may stay."""
    lazy = bool(cluster.config.enable_lazy_spilo_upgrade)
    return roll_reasons(fields(current.spec.template), cluster.statefulset["spec"]["template"], lazy=lazy)


def statefulset_differences(cluster: Cluster, current: StatefulSet) -> tuple[str, ...]:
    """Names of all fields of the reference's StatefulSet that must change."""
    immutable = immutable_difference(current, cluster.statefulset)
    return (
        *filter(None, (immutable,)),
        *pod_reasons(cluster, current),
        *child_differences(current, cluster.statefulset),
    )


def is_unmarked(current: StatefulSet) -> bool:
    """Whether another operator wrote its template: its pods cannot say what they were made from."""
    return is_foreign(current) or not _digest(current)


def unmarked_pods(cluster: Cluster, current: StatefulSet) -> Iterator[Instance]:
    """The pods of such a StatefulSet that were made from its template as it is, as far as anybody knows.

    After a way back the template may have the digest of an earlier one, because the reference changes it around our
    annotations. The pods that it makes then have that digest, too.
    """
    for instance in cluster.observed.instances:
        if instance.template in ("", _digest(current)) and not instance.flagged and not instance.terminating:
            yield instance


def _digest(current: StatefulSet) -> str:
    return template_of({"spec": {"template": fields(current.spec.template)}})
