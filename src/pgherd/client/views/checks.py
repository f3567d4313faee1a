"""The result of one check of ``pgherd doctor``."""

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
    """A check's state and result, and the fix if the state is not ok."""

    title: str
    state: CheckState
    result: str
    fix: str = ""
