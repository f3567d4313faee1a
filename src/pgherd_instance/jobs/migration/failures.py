"""Passes the failures of connections and threads on to the command line."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import psycopg

from pgherd_instance.system.errors import InstanceError


class ThreadFailures:
    """Keeps the errors of background threads until the next request. ``subject`` names their work."""

    def __init__(self, subject: str) -> None:
        self._subject = subject
        self._errors: list[Exception] = []

    @contextlib.contextmanager
    def recorded(self) -> Iterator[None]:
        """Record an error of the block instead of raising it."""
        try:
            yield
        except Exception as error:
            self._errors.append(error)

    def require_none(self) -> None:
        """Raise InstanceError if a thread has failed."""
        if self._errors:
            raise InstanceError(f"{self._subject} has stopped: {_reason(self._errors[0])}")


@contextlib.contextmanager
def as_instance_error() -> Iterator[None]:
    """Turn a failure of the block into an InstanceError of one line."""
    try:
        yield
    except (psycopg.Error, InstanceError) as error:
        raise InstanceError(_reason(error)) from None


def _reason(error: Exception) -> str:
    first_line = str(error).strip().partition("\n")[0]
    return first_line.rpartition("FATAL:")[2].strip() or type(error).__name__
