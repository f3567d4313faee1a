"""Results of reading a server, kept in files so that all callers share them.

A reading that takes long is repeated less often. So its share of a server's time is bounded at any size.
"""

from __future__ import annotations

import contextlib
import hashlib
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Generic, TypeVar

import msgspec
import psycopg

from pgherd_instance.jobs.transfer.servers.sides import first_line
from pgherd_instance.system import lock, whole_files
from pgherd_instance.system.errors import InstanceError

T = TypeVar("T")


class _Stored(msgspec.Struct):
    at: float
    until: float
    value: msgspec.Raw
    problem: str


@dataclass(frozen=True)
class Reading(Generic[T]):
    """A ``value`` of the Unix time ``at``. If it could not be read, it is None, and ``problem`` says why."""

    at: float
    value: T | None
    problem: str


@dataclass(frozen=True)
class Readings(Generic[T]):
    """One kind of reading. It is reused for at least ``seconds``, and for ``factor`` times as long as it took."""

    name: str
    value_type: type[T]
    seconds: float
    factor: float

    def get(self, folder: Path, subject: str, read: Callable[[], T]) -> Reading[T]:
        """Return the stored reading of the subject, or a new one. Failures are stored too."""
        file = folder / f"{self.name}-{hashlib.sha256(subject.encode()).hexdigest()[:16]}"
        with lock.locked(file.with_suffix(".lock")):
            stored = None
            with contextlib.suppress(FileNotFoundError):
                stored = msgspec.json.decode(file.read_bytes(), type=_Stored)
            if stored is None or not stored.at <= time.time() < stored.until:
                stored = self._take(read)
                whole_files.write(file, msgspec.json.encode(stored))
        value = None if stored.problem else msgspec.json.decode(stored.value, type=self.value_type)
        return Reading(stored.at, value, stored.problem)

    def _take(self, read: Callable[[], T]) -> _Stored:
        began = time.time()
        value = None
        problem = ""
        try:
            value = read()
        except (psycopg.Error, InstanceError) as error:
            problem = first_line(error) or type(error).__name__
        now = time.time()
        # The time of a failure is mostly a timeout, which is no load.
        kept = self.seconds if problem else max(self.seconds, self.factor * (now - began))
        return _Stored(now, now + kept, msgspec.Raw(msgspec.json.encode(value)), problem)
