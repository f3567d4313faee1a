"""Compares what a memory parameter allows with the limit, for the advice and for the preview of a change."""

from __future__ import annotations

from pgdiagnosis.units import counted, size


def overcommitment(each: int, count: int, noun: str, limit: int) -> str:
    """Return a sentence if ``count`` processes with ``each`` bytes exceed the limit; otherwise an empty string."""
    if not limit or each * count <= limit:
        return ""
    return f"{counted(count, noun)} may use {size(each)} each, which exceeds the memory limit of {size(limit)}."
