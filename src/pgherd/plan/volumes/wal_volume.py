"""Reports on the addition or removal of WAL volumes, and deletes their claims at the end.

:mod:`pgherd.plan.volumes.wal_stages` decides the stages.

Invariant: a claim is deleted only while its member is healthy without it. The claim of a member that was scaled away
stays with its data claim.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.desired.context import Context
from pgherd.facts.reports.wal_volume import WalSetup, wal_report
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.rollout_slots import held_back
from pgherd.plan.steps import Delete, Step, Wait
from pgherd.plan.volumes.last_copy import CLAIM
from pgherd.plan.volumes.wal_stages import NOT_IN_IMAGE, lacks_support, lacks_volume, own_claims, present_stage
from pgjobs.wal_volume import Stage

ADD, REMOVE = "add the WAL volume", "remove the WAL volume"
RECHECK = 10.0


def within_window(cluster: Cluster) -> Context:
    """Return the context without a new claim template as long as no pod may be replaced."""
    ctx = cluster.context
    return replace(ctx, wal_setup=WalSetup(begins=True)) if _held(cluster) else ctx


def plan_wal_volume(cluster: Cluster) -> Iterator[Step | Blocked]:
    setup = cluster.context.wal
    yield from _delete_unused_claims(cluster)
    if held := _held(cluster):
        yield held
    elif setup.obstacle:
        yield Blocked(
            ADD if cluster.postgresql.spec.wal_volume else REMOVE,
            setup.obstacle,
            needs_user=lacks_support(cluster.observed),
        )
    if (setup.obstacle or setup.stage in (Stage.PREPARE, Stage.VACATE)) and cluster.observed.instances:
        yield Wait(reason="the WAL volume needs two rounds of new pods", seconds=RECHECK)
    if setup.stage.may_hold_wal:
        yield from _misplaced(cluster)


def _held(cluster: Cluster) -> Blocked | None:
    return held_back(cluster, "rolling_update", ADD) if cluster.context.wal.begins else None


def _misplaced(cluster: Cluster) -> Iterator[Blocked]:
    for instance in (one for one in cluster.observed.instances if one.is_healthy):
        report, what = wal_report(instance.member), f"move the WAL of {instance.name}"
        if report is None and cluster.context.wal.stage is Stage.USE:
            yield Blocked(what, NOT_IN_IMAGE.format(instance.name), alarm=True, needs_user=True)
        elif report is not None and report.problem:
            yield Blocked(
                what,
                f"{report.problem}. To try again: pgherd restart {cluster.context.name}",
                alarm=True,
                needs_user=True,
            )


def _delete_unused_claims(cluster: Cluster) -> Iterator[Step]:
    observed, claims = cluster.observed, own_claims(cluster.observed)
    if not claims or cluster.context.wal.volume or present_stage(observed) is not Stage.ABSENT:
        return
    for instance in observed.instances:
        if (claim := claims.get(instance.ordinal)) and instance.is_healthy and lacks_volume(observed, instance):
            yield Delete(
                reason=f"{instance.name} has its WAL on its data volume",
                kind=CLAIM,
                namespace=observed.key.namespace,
                name=claim.metadata.name,
                uid=claim.metadata.uid,
            )
