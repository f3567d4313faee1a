"""The rule that keeps the last copy of the data. :mod:`pgherd.plan.releases` applies it to every step.

Kubernetes keeps a deleted claim only while its pod exists, and the deletion cannot be undone. Such a volume is *at
risk*: ending its pod, which is usually harmless, destroys it. A claim that could not be read counts as deleted.
Data cannot start without its WAL, so the same holds for a WAL volume.

1. A volume is destroyed only while another member is the confirmed leader and keeps running. Only the leader is known
   to have every row.
2. While the leader's volume is at risk, a copy is given up only if a replica on a safe volume still follows it.
   Recreating a replica that is at risk gives up nothing, because it returns with a safe volume. That is the cure.
3. A volume at risk never becomes the only one with the cluster's data.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.instances import Instance
from pgherd.facts.no_data import never_started
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.volume_kinds import DATA, KINDS, VolumeKind
from pgherd.plan.leadership.candidates import maximum_lag
from pgjobs.keys import RELEASE_VOLUME

CLAIM = "PersistentVolumeClaim"


@dataclass(frozen=True)
class Release:
    """The members whose pods or data a step lets go.

    ``recreated``: the pod ends and returns. ``removed``: the pod ends, and may not return. ``erased``: the data is
    discarded, whatever the state of its claim. ``only_copy``: the member whose new data replaces that of all others.
    """

    recreated: frozenset[str] = frozenset()
    removed: frozenset[str] = frozenset()
    erased: frozenset[str] = frozenset()
    only_copy: str = ""


NOTHING = Release()


def why_not_release(observed: Observed, release: Release) -> str:
    """Return how the release would endanger the data, and the fix; empty if it is safe."""
    if release == NOTHING or never_started(observed):
        return ""
    risks, leader = volumes_at_risk(observed), observed.leader
    ending = release.recreated | release.removed
    dropped = dropped_volumes(observed, release)
    destroyed = dropped | (release.erased - {one.name for one in observed.instances if _has_no_volume(observed, one)})
    leader_stays = leader is not None and leader.is_confirmed_leader and leader.name not in ending | release.erased
    if dropped and not leader_stays:
        return f"{risks[min(dropped)]}, and may hold the last copy of the data. To fix: {cure(observed)}"
    if destroyed and not leader_stays:
        return f"{min(destroyed)} may hold the last copy of the data, because no other member is known to lead"
    survivor = release.only_copy or _leader_left_alone(observed, release, destroyed, risks)
    if survivor in risks:
        return f"{risks[survivor]}, and no safe volume would have the newest rows. To fix: {cure(observed)}"
    return ""


def dropped_volumes(observed: Observed, release: Release) -> set[str]:
    """Return the members whose volumes would end with their pods, and that the user has not released."""
    ending = (release.recreated | release.removed) & volumes_at_risk(observed).keys()
    return {member for member in ending if not _is_given_up(observed, member)}


def volumes_at_risk(observed: Observed) -> Mapping[str, str]:
    """Map each member whose volume may not outlive its pod to the reason."""
    return {
        instance.name: f"{CLAIM} {kind.claim_name(instance.name)} {risk}"
        for instance in observed.instances
        for kind in reversed(needed_kinds(observed, instance.name))
        if (risk := _risk(observed, instance, kind))
    }


def needed_kinds(observed: Observed, member: str) -> tuple[VolumeKind, ...]:
    """Return the volumes without which the member's data may be useless. Only its pod can rule out the WAL's."""
    has_pod = any(instance.name == member for instance in observed.instances)
    return (DATA,) if has_pod and not observed.wal_stage_of(member).may_hold_wal else KINDS


def cure(observed: Observed) -> str:
    """Return the commands that bring the data to safe volumes."""
    name, manifest, leader = observed.key.name, observed.manifest, observed.leader
    if CLAIM in observed.unread:
        return "grant the permission to list persistentvolumeclaims"
    commands = []
    if isinstance(manifest, Postgresql) and manifest.spec.hibernated:
        commands.append(f"pgherd wake {name}")
    if isinstance(manifest, Postgresql) and manifest.spec.number_of_instances < 2:
        commands.append(f"pgherd scale {name} 2")
    move = ", then ".join([*commands, f"pgherd move {name}"])
    if leader is not None and leader.is_healthy:
        return move
    return f"{move}. If no primary returns, save the volume yourself, and annotate its claim with {RELEASE_VOLUME}=true"


def _risk(observed: Observed, instance: Instance, kind: VolumeKind) -> str:
    if CLAIM in observed.unread:
        return f"cannot be read ({observed.unread[CLAIM]})"
    claim = observed.claim_used_by(instance.name, kind)
    if claim is None:
        # A pod gets a node only after it has its claim. So the claim's finalizer was removed.
        return "no longer exists" if instance.node else ""
    return "is marked for deletion" if claim.metadata.deleting and not _has_no_volume(observed, instance, kind) else ""


def _has_no_volume(observed: Observed, instance: Instance, kind: VolumeKind = DATA) -> bool:
    claim = observed.claim_used_by(instance.name, kind)
    return claim is not None and not claim.spec.volume_name and not instance.running


def _is_given_up(observed: Observed, member: str) -> bool:
    claims = (observed.claim_used_by(member, kind) for kind in needed_kinds(observed, member))
    return any(claim is not None and claim.metadata.annotations.get(RELEASE_VOLUME) == "true" for claim in claims)


def _leader_left_alone(observed: Observed, release: Release, destroyed: set[str], risks: Mapping[str, str]) -> str:
    """Return the leader if the release gives up a copy and leaves no follower on a safe volume; otherwise empty."""
    leader, patroni = observed.leader, observed.patroni
    if leader is None or leader.member is None or isinstance(patroni, Unknown):
        return ""
    timeline, limit = leader.member.timeline, maximum_lag(patroni.dynamic)
    safe = {one.name for one in observed.instances if one.streams and one.follows(timeline, limit)} - risks.keys()
    given_up = (safe & (release.removed | release.erased)) | (destroyed & release.removed)
    return leader.name if given_up and safe <= given_up else ""
