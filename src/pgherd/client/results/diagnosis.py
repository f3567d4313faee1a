"""The results of ``pgherd history``, ``why``, ``slow`` and ``rehearse``."""

from __future__ import annotations

from dataclasses import dataclass

from pgdiagnosis.incidents import Incident
from pgdiagnosis.migration.verdicts import JudgedStatement
from pgdiagnosis.report import Report
from pgherd.client.views.sessions import LongStatement
from pgherd.history.ledger import Entry


@dataclass(frozen=True)
class History:
    """The changes and the incidents of a cluster, oldest first."""

    namespace: str
    name: str
    entries: tuple[Entry, ...]
    incidents: tuple[Incident, ...]


@dataclass(frozen=True)
class Reasons(History):
    """The changes and incidents around a time, or else the latest ones and what is ``held_back`` now."""

    held_back: tuple[str, ...]


class Slowness(Report, kw_only=True):
    """The load of a ``member`` at the time ``at``, in sessions that are busy or waiting, and its ``causes``."""

    member: str
    note: str
    long_statements: tuple[LongStatement, ...]


@dataclass(frozen=True)
class Rehearsal:
    """The statements of a migration on a clone. ``status`` is the tool's exit status; ``max_wait`` is in seconds."""

    status: int
    max_wait: float
    statements: list[JudgedStatement]
    not_seen: tuple[str, ...]
