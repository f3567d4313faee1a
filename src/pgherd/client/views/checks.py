"""One thing that was looked at, and what came of it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class CheckState(StrEnum):
    """``MISSING`` stops something, ``WARNING`` limits it."""

    OK = "ok"
    WARNING = "warning"
    MISSING = "missing"


@dataclass(frozen=True)
class Check:
    """``result`` is a fact, ``cure`` what to do when the state is not ok."""

    title: str
    state: CheckState
    result: str
    cure: str = ""
