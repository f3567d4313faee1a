"""Durations that the members estimate from their data and their own measurements. Only pgherd's image reports them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pgherd.facts.members import Member
from pgherd.facts.reports.archive import archive_of

TAG = "upgradePause"


@dataclass(frozen=True)
class Estimates:
    """Seconds; 0 if unknown, or if the cluster is small."""

    upgrade_pause: int = 0
    """The write pause of an upgrade in place."""
    restore: int = 0
    """A restore of the newest backup, without the WAL after it."""


def estimates_of(members: Sequence[Member]) -> Estimates:
    pause = next((member.tags.get(TAG) for member in members if member.is_leader), None)
    archive = archive_of(members)
    return Estimates(pause if isinstance(pause, int) else 0, archive.restore if archive else 0)
