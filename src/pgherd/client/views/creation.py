"""The progress of a new cluster. Having no primary yet is no failure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pgherd.client.objects import Object, at_path, conditions_of
from pgherd.client.views.members import MemberRow


@dataclass(frozen=True)
class Stage:
    """One part of a creation. ``note`` is its progress, if that is known."""

    task: str
    is_done: bool
    note: str = ""


def creation_stages(resource: Object, members: Sequence[MemberRow]) -> tuple[Stage, ...]:
    """Return the stages in order. There are none once the cluster is created, or while it reports a problem."""
    conditions = conditions_of(resource)
    true = {kind for kind, condition in conditions.items() if condition.get("status") == "True"}
    is_creating = conditions.get("Progressing", {}).get("reason") == "Creating"
    has_problem = true & {"Stalled", "Degraded"} or any(member.trouble and not member.copying for member in members)
    if not is_creating or has_problem:
        return ()
    source = at_path(resource, ".spec.clone.cluster")
    has_leader = any(member.leads and member.healthy for member in members)
    copying = "; ".join(member.copying for member in members if member.copying)
    stages = [
        Stage("create the first pod", bool(members)),
        Stage(f"copy the data of {source}" if source else "start PostgreSQL", has_leader, copying),
    ]
    if not at_path(resource, ".spec.standby"):
        stages.append(Stage("set up roles and databases", "Ready" in true))
    if (replicas := (at_path(resource, ".spec.numberOfInstances") or 0) - 1) > 0:
        running = sum(member.healthy and not member.leads for member in members)
        stages.append(Stage("start the replicas", running >= replicas, copying or f"{running} of {replicas}"))
    return tuple(stages)
