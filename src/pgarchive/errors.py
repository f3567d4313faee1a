"""Archive errors. Each message names the object and, if there is one, the fix."""

from __future__ import annotations


class ArchiveError(Exception):
    """Base class of all archive errors."""


class ConfigurationError(ArchiveError):
    """A variable is missing or cannot be used."""

    def __init__(self, variable: str, problem: str, fix: str) -> None:
        super().__init__(f"{variable} {problem}; {fix}")
        self.variable, self.problem, self.fix = variable, problem, fix


class Missing(ArchiveError):
    """The store answered, and there is no such object."""


class AlreadyStored(ArchiveError):
    """An object with this name already exists and was left unchanged."""


class Unavailable(ArchiveError):
    """The store did not answer, or refused, after all retries. Whether the object exists is unknown."""


class Refused(Unavailable):
    """The store denied access. Some stores also respond this way for a missing object."""


class Frozen(Refused):
    """The object is in a storage class from which it must be retrieved first, such as Glacier."""


class Postponed(Unavailable):
    """The server is shutting down and will retry after its next start. This is not a failure."""


class NoMemory(ArchiveError):
    """The container's memory limit leaves no room for a transfer next to PostgreSQL."""


class Damaged(ArchiveError):
    """An object is truncated, corrupt, or encrypted with another key."""


class ForeignContent(ArchiveError):
    """The archive has a different WAL file with this name: two clusters write to the same location."""
