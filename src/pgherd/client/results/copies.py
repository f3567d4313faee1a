"""The results of commands that copy data of the past."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from pgherd.client.objects import Object
from pgherd.client.recovery.expiry import TemporaryClone


@dataclass(frozen=True)
class ClusterCopy:
    """A new cluster with the data of ``source``."""

    namespace: str
    name: str
    source: str
    is_ready: bool = False
    """True if the command has waited, and the data can be used."""
    temporary_clone: TemporaryClone | None = None
    dry_run: bool = False
    manifest: Object | None = None
    """Only a dry run prints it, because it may hold the keys of the archive."""
    notes: tuple[str, ...] = ()
    """For a restore: what differs from the source."""


@dataclass(frozen=True)
class Recovery:
    """A table or a database that is copied from a ``clone`` into the ``cluster``."""

    namespace: str
    cluster: str
    clone: str
    as_of: datetime
    original: str
    """Its name in the clone."""
    recovered_as: str
    size_bytes: int
    dry_run: bool = False
    failed_statements: tuple[str, ...] = ()
    missing_views: tuple[str, ...] = ()
    left_publications: tuple[str, ...] = ()
    """The publications that no longer contain the table."""
