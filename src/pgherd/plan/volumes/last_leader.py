"""Tracks which retained volume has the newest data, and whether a new cluster may start on these volumes.

A StatefulSet starts member 0 first. With retained data and no Patroni state, it promotes itself, and the others discard
any rows that it lacks. This loses data if member 0 was a lagging replica.

Invariant: a cluster that is deleted with its volumes retained first switches over to member 0, if that member has every
acknowledged row. Otherwise the leader's volume is marked (:data:`LED`). A new cluster that finds such a mark, or finds
volumes but none for member 0, starts no member until the user decides. The operator cannot decide, because it cannot
inspect a volume without starting PostgreSQL on it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.config_and_storage import PersistentVolumeClaim
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.handover import hand_over
from pgherd.plan.steps import PatchObject, Step, Switchover, Wait
from pgherd.plan.volumes.kept_data import is_initialized

LED = "pgherd.io/led"
"""Annotation on the leader's claim at deletion. Its value is the timeline, and the highest one wins."""
RECHECK = 10.0


def before_deletion(observed: Observed, config: OperatorConfiguration) -> Iterator[Step]:
    """Mark the leader's volume and switch over to member 0, in a pass before any pod is deleted.

    The switchover is tried only once, so a refusal does not block the deletion. A leader that is still being promoted
    is marked too, but cannot switch over.
    """
    leader, patroni = observed.leader, observed.patroni
    if config.kubernetes.enable_persistent_volume_claim_deletion or observed.is_temporary_clone:
        return
    if leader is None or not (leader.is_healthy or leader.refuses_writes):
        return
    marks = tuple(_mark_newest(observed, leader))
    yield from marks
    if leader.ordinal and leader.is_healthy and marks and isinstance(patroni, PatroniCluster):
        others = {instance.name: "would not start first" for instance in observed.instances if instance.ordinal}
        first = f"{observed.key.name}-0"
        reason = f"the cluster was deleted, its volumes stay, and a new one would start with {first}"
        step = hand_over(observed, patroni, reason, others)
        if isinstance(step, Switchover):
            yield step
            yield Wait(reason="switching over to member 0 first", seconds=RECHECK)


def _mark_newest(observed: Observed, leader: Instance) -> Iterator[PatchObject]:
    """Mark the leader's claim. This is unnecessary if the leader is member 0 and no claim has a mark."""
    kept = kept_claims(observed)
    mark = str(leader.member.timeline) if leader.member is not None else ""
    is_needed = leader.ordinal or any(LED in claim.metadata.annotations for claim in kept.values())
    if leader.ordinal in kept and is_needed and _mark(kept[leader.ordinal]) != mark:
        yield PatchObject(
            reason=f"{leader.name} was the leader when the cluster was deleted, and the volumes stay",
            kind="PersistentVolumeClaim",
            namespace=observed.key.namespace,
            name=f"pgdata-{leader.name}",
            patch={"metadata": {"annotations": {LED: mark}}},
            what="mark as the newest data",
        )


def why_not_start(cluster: Cluster) -> str:
    """Return why no member may start on the existing volumes; empty if they may or are already running."""
    observed = cluster.observed
    if cluster.config.etcd_host or observed.instances or is_initialized(cluster):
        return ""
    kept, name = kept_claims(observed), observed.key.name
    if not kept:
        return ""
    claims = ", ".join(f"pgdata-{name}-{ordinal}" for ordinal in sorted(kept) if ordinal)
    if 0 not in kept:
        return (
            f"{claims} remain from an earlier cluster, but pgdata-{name}-0 is missing: member 0 would create "
            "an empty database, and those with data could not join it. Make a copy of that volume named "
            f"pgdata-{name}-0, or delete these claims to start empty"
        )
    led = {ordinal: int(text) for ordinal, claim in kept.items() if (text := _mark(claim)).isdigit()}
    last = max(led, key=lambda ordinal: (led[ordinal], -ordinal), default=0)
    if last == 0:
        return ""
    return (
        f"{name}-{last} was the leader when the earlier cluster was deleted. Member 0 starts first and may "
        f"lack rows, which would be lost. Replace pgdata-{name}-0 with a copy of pgdata-{name}-{last}, or accept "
        f"the loss. Then remove the annotation {LED} from pgdata-{name}-{last}"
    )


def kept_claims(observed: Observed) -> Mapping[int, PersistentVolumeClaim]:
    """Ordinal of a member → its claim."""
    member = re.compile(rf"pgdata-{re.escape(observed.key.name)}-([0-9]+)")
    matches = ((member.fullmatch(name), claim) for name, claim in observed.claims.items())
    return {int(match[1]): claim for match, claim in matches if match and not claim.metadata.deleting}


def _mark(claim: PersistentVolumeClaim) -> str:
    return claim.metadata.annotations.get(LED, "")
