"""Clusters and operations for the tests of upgrades."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from tests.pgherd.plan.worlds import LEADER, REPLICA, One, lines, plan
from tests.support.kube.operation_objects import operation

ZERO, ONE = "acid-demo-0", "acid-demo-1"
NAME = "acid-demo-upgrade-18-1"
SPEC, WAS = ({"postgresql": {"version": version}} for version in ("18", "17"))
ANY = operation("Reload", status={"phase": "Succeeded", "completionTime": "2026-03-01T00:00:00Z"})
"""Any object of the kind shows that its CRD is installed."""
CHECKING = "running preflight checks"
START = f"upgrade {ZERO} to PostgreSQL 18, once every check has passed (requested by PostgresOperation {NAME})"


def version(members: Sequence[One] = (LEADER, REPLICA), **around: Any) -> list[str]:
    return lines(plan(members, **{"spec": SPEC, "was": WAS, "extra": [ANY], **around}), "version")


def steps(members: list[One], status: Mapping[str, Any] | None = None, **around: Any) -> list[str]:
    """The lines of the operation, without the waits."""
    request = operation("Upgrade", NAME, status=status, **{"from": "17", "to": "18"})
    made = lines(plan(members, **{"spec": SPEC, "was": WAS, "extra": [request], **around}), "operations")
    return [line for line in made if not line.startswith("wait")]


def begun(*names: str, since: str = "11:59:50") -> dict[str, Any]:
    made = [
        {"name": name, "state": "Running", "startTime": f"2026-03-02T{since}Z", "before": {"member": ZERO}}
        for name in names
    ]
    return {"phase": "Running", "startTime": f"2026-03-02T{since}Z", "steps": made}


def says(member: One, phase: str, message: str, asked: str = NAME, **changes: Any) -> One:
    """The member with a report. The suffixes ``-first`` and ``:copy`` of ``asked`` name a check and a copy."""
    name, is_check = asked.removesuffix("-first"), asked.endswith("-first")
    report = {"id": f"{name}/uid-of-{name.partition(':')[0]}", "phase": phase, "message": message}
    report |= {"goal": "check"} if is_check else {}
    return member.but(annotations={"pgherd.io/upgrade": json.dumps(report)}, **changes)


def write(phase: str, message: str) -> str:
    return f"set the phase to {phase} on PostgresOperation/{NAME} ({message})"
