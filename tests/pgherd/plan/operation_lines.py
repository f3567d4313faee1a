"""Plans with operations, as lines of text. It is noon (``NOW``)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from tests.pgherd.plan.worlds import lines, plan


def running(step: str, since: str = "11:59:50", **before: str) -> dict[str, Any]:
    begun = {"name": step, "state": "Running", "startTime": f"2026-03-02T{since}Z", "before": before}
    return {"phase": "Running", "startTime": f"2026-03-02T{since}Z", "steps": [begun]}


def told(members: list[Any], *requests: Mapping[str, Any], **around: Any) -> list[str]:
    """The concern's lines without the waits."""
    made = lines(plan(members, extra=requests, **around), "operations")
    return [line for line in made if not line.startswith("wait")]


def write(phase: str, message: str, name: str = "wish") -> str:
    return f"set the phase to {phase} on PostgresOperation/{name} ({message})"
