"""Evidence that work advances: a text that changes while it does (:attr:`.progress.Progress.evidence`).

Invariant: a member that keeps crashing gives the same text or none, so that it does not count as progress.
"""

from __future__ import annotations

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.leadership.candidates import maximum_lag
from pgjobs import Report


def of_job(cluster: Cluster, member: Instance | None, report: Report | None) -> str:
    """Return the time of the job's report. Spilo has no heartbeat, so its container counts."""
    if member is None or report is None:
        return ""
    if report.goal is not None:
        return report.at
    return str(cluster.now) if member.running and not member.lost else ""


def of_members(cluster: Cluster) -> str:
    """Return how far the members have got that are not in step with the leader."""
    return "".join(of_member(cluster, one) for one in cluster.observed.instances if not _is_in_step(cluster, one))


def of_member(cluster: Cluster, instance: Instance | None) -> str:
    """Return how far a member has got with its copy or its replay."""
    if instance is None or instance.member is None or instance.status is None or instance.member.start_failure:
        return ""
    if instance.member.copying:
        return instance.member.copying
    # Neither Spilo's copy nor a crash recovery reports figures. The recovery itself may have ended the last container.
    state = instance.member.state
    if state == "creating replica" or (state == "starting" and not instance.exit_message):
        return str(cluster.now)
    return str(instance.status.position or "")


def _is_in_step(cluster: Cluster, instance: Instance) -> bool:
    leader, patroni = cluster.observed.leader, cluster.observed.patroni
    if leader is None or leader.member is None or not isinstance(patroni, PatroniCluster):
        return False
    if instance is leader:
        return (
            instance.is_healthy
            and instance.status is not None
            and (instance.status.role == "primary" or instance.status.streams)
        )
    return instance.streams and instance.follows(leader.member.timeline, maximum_lag(patroni.dynamic))
