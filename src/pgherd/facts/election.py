"""What the members of a cluster without a leader hold (:mod:`pgjobs.right_to_lead`).

Invariant: each volume counts, also that of a member without a pod. A member that was just scaled away, or that stopped
for a hibernation, may have commits that no other volume has.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.reports.upgrades import previous_data
from pgjobs.keys import ELECTION_REPORT
from pgjobs.right_to_lead import EMPTY, Comparison, Report, compare, parse_report


@dataclass(frozen=True)
class Election:
    """An election that Patroni has not decided. ``comparison`` is None if all members that have reported are proven.

    ``size`` is the number of pods that covers all volumes. ``is_stuck``: each member that answers has lost the race.
    """

    reports: Mapping[str, Report | None]
    comparison: Comparison | None
    size: int
    is_stuck: bool


def election(observed: Observed) -> Election | None:
    """Return the election; None if there is a leader, Patroni is paused, or no member has reported."""
    patroni = observed.patroni
    if observed.leader is not None or (isinstance(patroni, PatroniCluster) and patroni.paused):
        return None
    of_pods = {instance.ordinal: _report(observed, instance) for instance in observed.instances}
    if all(report in (None, EMPTY) for report in of_pods.values()):
        return None
    replicas = observed.statefulset.spec.replicas if observed.statefulset is not None else 0
    bound = (ordinal for ordinal, claim in observed.volumes.retained.items() if claim.spec.volume_name)
    ordinals = {*of_pods, *range(replicas), *bound}
    reports = {f"{observed.key.name}-{ordinal}": of_pods.get(ordinal) for ordinal in ordinals}
    is_stuck = all(of_pods[one.ordinal] is not None for one in observed.instances if one.status is not None)
    return Election(reports, compare(reports), max(ordinals) + 1, is_stuck)


def all_are_empty(observed: Observed) -> bool:
    """True if there is no leader, and each member with a volume has reported that it lacks the cluster's data."""
    reports = {instance.ordinal: _report(observed, instance) for instance in observed.instances}
    is_running = any(instance.running for instance in observed.instances)
    if not is_running or observed.leader is not None or not observed.volumes.retained.keys() <= reports.keys():
        return False
    return all(report is not None and report.position is None for report in reports.values())


def is_unproven(observed: Observed, instance: Instance) -> bool:
    """True if the member is known to have no data, or data that was replaced."""
    report = _report(observed, instance)
    is_tagged = instance.member is not None and instance.member.is_unproven
    is_empty = instance.status is not None and instance.status.role == "uninitialized"
    return is_tagged or is_empty or (report is not None and not report.is_proven)


def _report(observed: Observed, instance: Instance) -> Report | None:
    claim = observed.claim_used_by(instance.name)
    if claim is not None and claim.metadata.deleting and instance.terminating:
        return EMPTY
    if instance.status is not None:
        return instance.status.report
    if not instance.running:
        return EMPTY if claim is not None and not claim.spec.volume_name else None
    previous = previous_data(instance)
    if previous is not None and previous.awaits and previous.awaits == observed.known_state.identifier:
        return EMPTY
    try:
        return parse_report(json.loads(instance.annotations.get(ELECTION_REPORT, "null")))
    except ValueError:
        return None
