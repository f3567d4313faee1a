"""A placeholder for facts that could not be read.

A missing answer differs from an empty one. The planner sees ``Unknown`` and decides what is safe without the fact.
``reason`` is shown to users.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Unknown:
    """A fact that could not be determined, with the reason."""

    reason: str

    def __str__(self) -> str:
        return f"unknown ({self.reason})"


@dataclass(frozen=True)
class LoginRefused(Unknown):
    """The database rejected the password in the Secret."""
