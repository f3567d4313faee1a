"""Builds the reports of jobs. The pod and the forecast both use it, so a preview reads what a pod would write."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from pgjobs import COPY, UPGRADE, Phase, Report, Request
from pgjobs.cutover import CutoverResult

_CATCHES_UP = CutoverResult(copy_catches_up=True)
GUARANTEES: Mapping[str, msgspec.Struct] = {UPGRADE: _CATCHES_UP, COPY: _CATCHES_UP}
"""For each kind of job, the fields by which the operator tells this release from an earlier one."""


def report_of(request: Request, phase: Phase, message: str, fields: msgspec.Struct | None = None) -> Report:
    """Return a report on the request. Its result has the ``fields`` and this release's :data:`GUARANTEES`."""
    parts = (msgspec.to_builtins(part) for part in (fields, GUARANTEES.get(request.kind)) if part is not None)
    result = {key: value for part in parts for key, value in part.items()}
    return Report(id=request.id, goal=request.goal, phase=phase, message=message, result=result)
