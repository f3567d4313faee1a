"""Replaces a claim that never got a volume, once its field has changed. Kubernetes cannot edit such a claim.

Invariant: a claim is deleted only in the version that was seen unbound, and only if it cannot be waiting for the
cluster's data, as a claim does that a backup tool restores.

A new claim template needs a new StatefulSet. So an outdated claim is older than its StatefulSet, and no claim is
replaced twice for one change. Comparing the fields would fail, because admission fills in a default class.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.no_data import never_started
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.objects.view import View
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.immutable import immutable_difference
from pgherd.plan.members.causes import NO_VOLUME
from pgherd.plan.steps import Delete, RecreatePod, Step
from pgherd.plan.volumes.last_copy import CLAIM, needed_kinds


def plan_unbound_claims(cluster: Cluster) -> Iterator[Step]:
    """Delete each outdated, unbound claim and its pending pod. The StatefulSet creates both again."""
    observed, live = cluster.observed, cluster.observed.statefulset
    pending = [one for one in observed.instances if not one.node and not one.running and not one.terminating]
    if not pending or live is None or live.metadata.deleting or immutable_difference(live, cluster.statefulset):
        return
    has_other_copy = never_started(observed) or (observed.leader and observed.leader.is_confirmed_leader)
    namespace = observed.key.namespace
    for instance in pending:
        needed = () if has_other_copy else needed_kinds(observed, instance.name)
        claims = observed.claims_of(instance.name)
        outdated = [claim for kind, claim in claims.items() if kind not in needed and _is_outdated(claim, live)]
        if not outdated:
            continue
        for claim in (claim for claim in outdated if not claim.metadata.deleting):
            yield Delete(
                reason=NO_VOLUME.reason(),
                kind=CLAIM,
                namespace=namespace,
                name=claim.metadata.name,
                uid=claim.metadata.uid,
                resource_version=claim.metadata.resource_version,
            )
        yield RecreatePod(reason=NO_VOLUME.reason(), namespace=namespace, name=instance.name, uid=instance.uid)


def _is_outdated(claim: PersistentVolumeClaim, statefulset: View) -> bool:
    return not claim.spec.volume_name and not claim.spec.has_source and _is_older(claim, statefulset)


def _is_older(first: View, second: View) -> bool:
    return "" < (first.metadata.creation_timestamp or "") < (second.metadata.creation_timestamp or "")
