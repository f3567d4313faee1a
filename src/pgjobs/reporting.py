"""Builds the reports of jobs. The pod and the forecast both use it, so a preview reads what a pod would write."""

from __future__ import annotations

import msgspec

from pgjobs import Phase, Report, Request


def report_of(request: Request, phase: Phase, message: str, fields: msgspec.Struct | None = None) -> Report:
    """Return a report on the request, with the ``fields`` as its result."""
    result = msgspec.to_builtins(fields) if fields is not None else {}
    return Report(id=request.id, goal=request.goal, phase=phase, message=message, result=result)
