"""Errors of the pod's programs.

``InstanceError``
├── ``FixableError``         has its problem and its fix as fields
└── ``ConfigurationError``   an invalid variable, file or installation; the message names it and the fix
"""

from __future__ import annotations


class InstanceError(Exception):
    """An error that exits the program with a message and no traceback."""


class FixableError(InstanceError):
    """A ``problem`` whose ``fix`` is known."""

    def __init__(self, problem: str, fix: str) -> None:
        super().__init__(f"{problem}. To fix: {fix}")
        self.problem = problem
        self.fix = fix


class ConfigurationError(InstanceError):
    """``subject`` (a variable, file or installation) is invalid. ``fix`` tells the user what to do."""

    def __init__(self, subject: str, problem: str, fix: str) -> None:
        super().__init__(f"{subject}: {problem}. {fix[:1].upper()}{fix[1:]}.")
