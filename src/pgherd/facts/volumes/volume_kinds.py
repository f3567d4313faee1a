"""The kinds of volumes that a member has."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.facts.volumes.volume_layout import VolumeLayout
from pgjobs import wal_volume


@dataclass(frozen=True)
class VolumeKind:
    """``template`` names the claim template, and ``tag`` a member's report of the usage. ``noun`` is for messages."""

    template: str
    mount: str
    field: str
    tag: str
    noun: str

    def claim_name(self, member: str) -> str:
        """Return the name that the StatefulSet gives to a member's claim."""
        return f"{self.template}-{member}"


DATA = VolumeKind(VolumeLayout.VOLUME, VolumeLayout.MOUNT, "spec.volume", "volume", "volume")
WAL = VolumeKind(VolumeLayout.WAL_VOLUME, wal_volume.MOUNT, "spec.walVolume", wal_volume.TAG, "WAL volume")
KINDS = (DATA, WAL)
