"""A running import, and the reports of its pod."""

from __future__ import annotations

import json
from typing import Any

from pgherd.api.manifest.transfer import Transfer
from pgherd.plan.operations.transfer import request_of
from tests.pgherd.plan.worlds import One
from tests.support.kube.operation_objects import operation

SECTION = {"secretName": "old"}
RUNNING = {"phase": "Running", "startTime": "2026-03-02T11:00:00Z", "message": "copying", "steps": [{"name": "copy"}]}
IMPORT = operation("Import", status=RUNNING, id="abc", secretName="old")


def reporting(one: One, phase: str, section: Any = SECTION, at: str = "11:59:50", **more: Any) -> One:
    parsed = Transfer.model_validate(section) if section else None
    token = request_of("Import", "abc", parsed, "uid-of-wish").token
    report = {"id": token, "phase": phase, "message": "copying", "at": f"2026-03-02T{at}Z", **more}
    report |= {"result": {"moved": report.pop("moved")}} if "moved" in report else {}
    return one.but(annotations={"pgherd.io/transfer": json.dumps(report)})
