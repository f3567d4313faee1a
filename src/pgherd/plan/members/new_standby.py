"""Keeps a replica while the Patroni of Spilo is making it a synchronous standby.

Patroni 4.0.4 first names the replica in ``synchronous_standby_names``, and records it in its store two seconds later.
If the replica stops in between, the name stays, and all commits wait until it is back. The Patroni of pgherd's
image compares the parameter itself.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from pgherd.facts.instances import Instance
from pgherd.facts.members import Member, MemberRole, PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.patroni_state import read_changes
from pgherd.facts.reports.member_settings import knows_settings
from pgherd.facts.unknown import Unknown
from pgherd.plan.leadership.candidates import is_synchronous

REJOINS_WITHIN = timedelta(minutes=1)
"""Time after a promotion in which a replica that does not stream yet is expected to. It is fixed, because the pod is
replaced anyway."""


def is_becoming_synchronous(observed: Observed, replica: Instance, now: datetime) -> bool:
    """True if the primary lacks a synchronous standby, and this replica streams or is about to."""
    leader, patroni, member = observed.leader, observed.patroni, replica.member
    if leader is None or leader is replica or knows_settings(leader) or member is None or not replica.running:
        return False
    if not isinstance(patroni, PatroniCluster) or not lacks_standby(patroni) or not may_be_chosen(member):
        return False
    changes = read_changes(observed.known_state.timelines)
    promoted = changes[-1].at if changes else None
    return member.state == "streaming" or (promoted is not None and now - promoted < REJOINS_WITHIN)


def lacks_standby(patroni: PatroniCluster) -> bool:
    """True if the primary has fewer synchronous standbys than its configuration asks for."""
    dynamic, leader = patroni.dynamic, patroni.leader
    if isinstance(dynamic, Unknown) or leader is None or leader.role is not MemberRole.LEADER:
        return False
    desired = str(dynamic.get("synchronous_node_count") or 1)
    present = sum(member.is_synchronous for member in patroni.members)
    return is_synchronous(dynamic) and present < (int(desired) if desired.isdecimal() else 1)


def may_be_chosen(member: Member) -> bool:
    """True if the member is not synchronous yet, and its tags allow that."""
    is_excluded = any(member.tags.get(tag) for tag in ("nosync", "replicatefrom"))
    return not member.is_synchronous and member.may_lead and not is_excluded
