"""The result of a diagnosis: causes, their fixes, and the changes that preceded them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from enum import StrEnum

from msgspec import Struct

from pgdiagnosis.units import counted
from pgjobs.values import UnixTime

CLUSTER = "NAME"
"""Stands for the cluster's name in a command, because the diagnosis does not know it."""
ALTER_SYSTEM = "ALTER SYSTEM"
"""The author of a changed setting that overrides the manifest."""


class Kind(StrEnum):
    """Kinds of causes. The values are condition reasons and metric labels, so they never change."""

    IDLE_TRANSACTION = "IdleTransaction"
    QUEUED_DDL = "QueuedDDL"
    LONG_TRANSACTION = "LongTransaction"
    LOCK_CONTENTION = "LockContention"
    MISSING_INDEX = "MissingIndex"
    DROPPED_INDEX = "DroppedIndex"
    CHANGED_PLAN = "ChangedPlan"
    TEMPORARY_FILES = "TemporaryFiles"
    MORE_CALLS = "MoreCalls"
    MORE_ROWS = "MoreRows"
    OLD_SNAPSHOT = "OldSnapshot"
    VACUUM_BEHIND = "VacuumBehind"
    COLD_CACHE = "ColdCache"
    SLOW_STATEMENT = "SlowStatement"
    POOL_FULL = "PoolFull"
    NO_CONNECTIONS = "NoConnections"
    CONNECTION_STORM = "ConnectionStorm"
    WAL_FLOOD = "WALFlood"
    SLOW_DISK = "SlowDisk"
    SLOW_STANDBY = "SlowStandby"
    CPU_LIMIT = "CPULimit"
    BUSY_NODE = "BusyNode"
    OUT_OF_MEMORY = "OutOfMemory"
    ADVISORY_LOCK = "AdvisoryLock"
    UNUSABLE_INDEX = "UnusableIndex"
    LARGE_SCAN = "LargeScan"
    LARGE_VALUES = "LargeValues"
    STALE_STATISTICS = "StaleStatistics"
    SLOW_FUNCTION = "SlowFunction"
    SLOW_PLANNING = "SlowPlanning"
    COMPILATION = "Compilation"
    SLOW_CLIENT = "SlowClient"
    INTERNAL_CONTENTION = "InternalContention"
    FAILED_LOGINS = "FailedLogins"
    COSTLY_WRITES = "CostlyWrites"


class Change(Struct, frozen=True, omit_defaults=True):
    """Something that changed at a point in time. ``label`` is a word or two for a chart."""

    at: UnixTime
    label: str
    what: str
    by: str = ""
    setting: str = ""
    old: str = ""
    """Previous value of the ``setting``."""


class Fix(Struct, frozen=True, omit_defaults=True):
    """A statement for ``database``, or else a shell command, with a note. ``code`` is empty if there is only advice."""

    code: str
    note: str = ""
    database: str = ""

    @property
    def signals(self) -> int:
        """The PID that the command cancels or terminates, or 0."""
        found = re.match(rf"pgherd (?:cancel|terminate) {CLUSTER} (\d+)", self.code)
        return int(found[1]) if found else 0


class Cause(Struct, frozen=True):
    """One reason why sessions are delayed.

    ``title`` names the cause without statement texts or changing figures, so it fits into a condition. ``sentence``
    has the figures. ``sessions`` is the average number delayed beyond the usual. A change is related to the cause if it
    names one of the ``objects``.
    """

    cause: str
    title: str
    sentence: str
    sessions: float
    statement: str = ""
    evidence: tuple[str, ...] = ()
    fixes: tuple[Fix, ...] = ()
    objects: tuple[str, ...] = ()
    change: Change | None = None
    follows: bool = False
    """True if this is an effect of another cause, and ends with it."""

    def describe_delay(self) -> str:
        """Say how many sessions this delays. Empty if it delays none, as with a lack of memory."""
        return f"delays {counted(self.sessions, 'session')}" if self.sessions else ""

    def related(self, changes: Iterable[Change]) -> Change | None:
        """Return the latest change that names the first possible object."""
        latest_first = sorted(changes, key=lambda change: -change.at)
        for name in self.objects:
            word = re.compile(rf"(?<!\w){re.escape(name)}(?!\w)", re.IGNORECASE)
            if found := next((change for change in latest_first if word.search(change.what)), None):
                return found
        return None


def set_field(assignment: str, note: str) -> Fix:
    """Return the fix that changes a field of the manifest."""
    return Fix(f"pgherd set {CLUSTER} {assignment}", note)
