"""Disk usage that a member reports in a Patroni tag for each volume. Only pgherd's image reports it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.facts.instances import Instance
from pgherd.facts.members import Member
from pgherd.facts.volumes.volume_kinds import DATA, VolumeKind
from pgjobs import full_volume


@dataclass(frozen=True)
class DataVolume:
    """``size`` of its file system in MiB, and how much of it is ``used`` in percent."""

    size: int
    used: int
    full: str = ""
    """Predicted time (UTC) at which the volume fills up; empty if that is days away or unknown."""
    read_only: bool = False
    """True if space is so low that the member refuses writes as primary. The data volume also says so for the WAL's."""


def data_volume(member: Member | None, kind: VolumeKind = DATA) -> DataVolume | None:
    """Return the member's disk usage, or None if it reports none."""
    said = member.tags.get(kind.tag) if member is not None else None
    if not isinstance(said, Mapping):
        return None
    size, used, full = said.get("size"), said.get("used"), said.get("full")
    if not isinstance(size, int) or not isinstance(used, int):
        return None
    return DataVolume(size, used, full if isinstance(full, str) else "", said.get("readOnly") is True)


def volume_that_stops(instance: Instance, kind: VolumeKind) -> DataVolume | None:
    """Return the volume if the member cannot start because it is full. The member's tag is outdated then."""
    size = full_volume.size_in(f"{instance.trouble} {instance.start_failure}", kind.field)
    return DataVolume(size, 100) if size is not None else None
