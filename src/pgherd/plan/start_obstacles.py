"""Keeps a server running while its member reports that it would not start again.

A switchover and a rebuild may stop it, because they leave a primary and are the cure for lost files.
"""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.facts.reports.inspection import inspection
from pgherd.plan.operations.steps import ForOperation, StartUpgrade
from pgherd.plan.steps import RecreatePod, RestartMember, Step
from pgjobs.inspection import StartObstacle


def why_not_stop(observed: Observed, step: Step) -> str:
    """Return why the step's server would stay down; empty if it would not, or if the step is its repair."""
    match step:
        case ForOperation():
            return why_not_stop(observed, step.step)
        case RestartMember() | StartUpgrade(only_check=False):
            remaining = _obstacles(observed, step.member)
        case RecreatePod():
            remaining = [obstacle for obstacle in _obstacles(observed, step.name) if obstacle.outlives_pod]
        case _:
            return ""
    return "; ".join(map(str, remaining))


def _obstacles(observed: Observed, member: str) -> list[StartObstacle]:
    """A server that is already down has nothing to lose."""
    reports = (inspection(one.member) for one in observed.instances if one.name == member and one.is_healthy)
    return [obstacle for report in reports if report for obstacle in report.obstacles]
