"""Follows a standby leader on its way to ``spec.standby.stop_at``.

Invariant: once a stop was requested, the cluster is promoted only if its server runs with that stop. A promotion
replays all received WAL regardless of a delay, and so would repeat the mistake that the user wants to avoid.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.patroni.standby_section import DELAY, SECTION
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import knows_settings, present_settings, replay_stop
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step, Wait
from pgjobs.member_settings import STOP_AT, StopState

RECHECK = 5.0


def plan_replay_stop(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Wait until the replay has stopped, or report why it will not."""
    standby, leader = cluster.postgresql.spec.standby, cluster.observed.leader
    if standby is None or not standby.stop_at or leader is None or requested_stop(cluster.observed) != standby.stop_at:
        return
    if refusal := stop_refusal(cluster.observed):
        yield Blocked(f"stop the replay before {standby.stop_at}", refusal, alarm=True)
    elif progress := passes_stop(cluster.observed, is_forced=False):
        yield Wait(reason=progress, seconds=RECHECK)


def requested_stop(observed: Observed) -> str:
    """Return the stop that Patroni's configuration has; empty if there is none."""
    return str(present_settings(observed.dynamic).get(STOP_AT) or "")


def passes_stop(observed: Observed, *, is_forced: bool) -> str:
    """Return why a promotion would not end at the requested stop; empty if it would, or if there is none.

    A forced one may end earlier, if the WAL up to the stop never arrives.
    """
    time, stop = requested_stop(observed), replay_stop(observed.leader)
    if not time:
        return ""
    if refusal := stop_refusal(observed):
        return refusal
    if stop is None or stop.time != time:
        return f"the standby leader does not run with the stop at {time} yet"
    return "" if is_forced or stop.state == StopState.STOPPED else f"the replay has not reached {time} yet"


def replay_state(observed: Observed) -> str:
    """Return the end of the sentence that names the standby leader."""
    stop, section = replay_stop(observed.leader), observed.dynamic.get(SECTION) or {}
    if stop is not None and stop.dropped:
        return (
            f"; its replay has stopped before {stop.time}, but it has lost {stop.dropped}, because PostgreSQL does not "
            "delay DROP DATABASE. To fix: clone the source from its archive at that time"
        )
    if stop is not None and stop.is_in_effect:
        return f"; its replay {'has stopped' if stop.state == StopState.STOPPED else 'stops'} before {stop.time}"
    return f"; it replays with a delay of {section[DELAY]}" if section.get(DELAY) else ""


def stop_refusal(observed: Observed) -> str:
    leader, stop = observed.leader, replay_stop(observed.leader)
    if stop is not None and stop.state == StopState.TOO_LATE and stop.time == requested_stop(observed):
        return f"the replay had already reached {stop.replayed}. Choose a later time, or restore the source"
    if leader is not None and leader.is_healthy and not knows_settings(leader):
        return f"the image of {leader.name} cannot stop a replay. Use pgherd's current image"
    return ""
