"""Derives the condition ``SurvivesZoneLoss`` from the members that commits wait for, and the zones of their nodes."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.facts.members import MemberRole
from pgherd.facts.observed import Observed
from pgherd.facts.zones import ZONE
from pgherd.plan.plan import DerivedCondition

KIND = ConditionType.SURVIVES_ZONE_LOSS


def zone_conditions(observed: Observed, ctx: Context | None) -> Iterator[DerivedCondition]:
    manifest = ctx.postgresql if ctx is not None else observed.manifest
    if not isinstance(manifest, Postgresql) or manifest.is_standby or not observed.instances:
        return
    is_synchronous = manifest.spec.patroni is not None and manifest.spec.patroni.synchronous_mode
    if manifest.spec.spread_members or (is_synchronous and len(set(observed.zones.values())) > 1):
        yield _condition(observed, manifest)


def _condition(observed: Observed, manifest: Postgresql) -> DerivedCondition:
    leader, patroni = observed.leader, manifest.spec.patroni
    if leader is None:
        return DerivedCondition(KIND, None, Reason.UNKNOWN, "no primary is known")
    if not (zone := observed.zones.get(leader.name)):
        return DerivedCondition(KIND, None, Reason.UNKNOWN, f"the node of {leader.name} has no known label {ZONE}")
    loss = f"losing zone {zone} would lose commits"
    if patroni is None or not patroni.synchronous_mode:
        return DerivedCondition(KIND, False, Reason.ASYNCHRONOUS, f"{loss}: spec.patroni.synchronous_mode is off")
    standbys = [one.member for one in observed.instances if one.member is not None and one.member.is_synchronous]
    if not standbys:
        return DerivedCondition(KIND, False, Reason.ASYNCHRONOUS, f"{loss}: no member is synchronous now")
    # A member whose zone is unknown may be in the primary's.
    far = [one.name for one in standbys if observed.zones.get(one.name, zone) != zone]
    is_quorum = standbys[0].role is MemberRole.QUORUM_STANDBY
    needed = min(len(standbys), patroni.synchronous_node_count or 1) if is_quorum else len(standbys)
    if len(standbys) - len(far) < needed:
        message = f"the primary is in zone {zone}, and commits wait for {' or '.join(far)} outside it"
        return DerivedCondition(KIND, True, Reason.OTHER_ZONE, message)
    fix = "no member in another zone is streaming" if manifest.spec.spread_members else "set spec.spreadMembers"
    return DerivedCondition(KIND, False, Reason.SAME_ZONE, f"{loss}, because standbys there confirm them; {fix}")
