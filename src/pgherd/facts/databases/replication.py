"""The primary's ties to other systems: replication slots, disabled subscriptions, remote access and jobs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.facts.unknown import Unknown
from pgjobs.remote_access import DisabledAccess

NO_ACCESS = Unknown("the option enable_database_access is off")
DATABASES_SHOWN = 10
"""Maximum number of databases whose disabled remote access the status describes."""
JOB_SWITCHES = {
    "cron.launch_active_jobs": "off",
    "timescaledb.max_background_workers": "0",
    "pgherd.scheduled_jobs": "off",
}
"""Parameters that turn scheduled jobs off in any image. The last one only informs the status."""
COPY_SWITCHES = {"max_logical_replication_workers": "0", **JOB_SWITCHES}
"""The parameters in the manifest of a copy that runs Spilo."""


@dataclass(frozen=True)
class Slot:
    """A replication slot. ``database`` and ``plugin`` are empty for a physical one."""

    database: str = ""
    plugin: str = ""
    invalidated: bool = False
    synchronized: bool = False
    """True if PostgreSQL itself is set to copy the slot to the replicas (``sync_replication_slots``)."""
    has_unread_wal: bool = False
    """True if it keeps at least 64 MB of WAL, and no consumer is connected."""
    failover: bool = False
    """True if it has PostgreSQL's property of this name. Patroni then does not copy it, even if it is declared."""


@dataclass(frozen=True)
class DisabledSubscription:
    """A subscription that was disabled when its data was copied or restored, and still is.

    ``slot`` is the slot that it used then. ``has_slot`` is true if it names a slot now.
    """

    database: str
    name: str
    slot: str
    has_slot: bool


@dataclass(frozen=True)
class Replication:
    """One reading of the primary. ``slots`` omits temporary ones, and those of pgherd's upgrades and imports."""

    slots: Mapping[str, Slot] = field(default_factory=dict)
    refusals: Mapping[str, str] = field(default_factory=dict)
    """Name of a missing slot → why PostgreSQL does not create it, and the fix."""
    subscriptions: tuple[DisabledSubscription, ...] = ()
    remote_access: Mapping[str, DisabledAccess] = field(default_factory=dict)
    """Name of a database → the access to other servers that was disabled when it was copied, and still is."""
    schedulers: tuple[str, ...] = ()
    """Preloaded libraries that run scheduled jobs."""
    runs_jobs: bool = True
