"""Observations of a cluster that keeps templates, and of their sources."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from pgherd.facts.databases.branches import SourceDatabase
from pgherd.facts.databases.ownership import Ownership
from pgjobs import Report


@dataclass(frozen=True, kw_only=True)
class SourceFacts:
    """One source database, as one receiver may know it. The default stands for one of which nothing is known."""

    is_withdrawn: bool = False
    """True if its manifest was read, and does not list the receiver."""
    rules: str = ""
    """Digest of its rules; empty if they are unknown."""
    absence: str = ""
    """Why it cannot send rows now."""
    reports: tuple[Report, ...] = ()
    """The last report of a refresh from each of its pods."""


@dataclass(frozen=True, kw_only=True)
class Storage:
    """The receiver's data volume. ``size`` and ``used`` are bytes, and may be a few seconds old."""

    size: int = 0
    used: int = 0
    has_replicas: bool = False
    full_because: str = ""
    """Why a copy takes as much space as its template; empty if they share their blocks."""
    orphans: tuple[str, ...] = ()
    """Directories that belong to no database."""


@dataclass(frozen=True, kw_only=True)
class TemplateFacts:
    ownership: Ownership
    storage: Storage
    sources: Mapping[SourceDatabase, SourceFacts]
    now: datetime
    primary: str = ""
    """The name of the receiver's primary pod."""
    filled: frozenset[str] = frozenset()
    """The databases in which a job has recorded its success. They are read after the reports."""
    demand: Mapping[str, int] = field(default_factory=dict)
    """The number of objects that wait for a copy of each template."""
