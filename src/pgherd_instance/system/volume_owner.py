"""The record of the cluster that a volume was last used for."""

from __future__ import annotations

import json
from pathlib import Path
from typing import NamedTuple

from pgherd_instance.system import whole_files


class VolumeOwner(NamedTuple):
    """A cluster, as one of its members has seen it at its start."""

    namespace: str
    uid: str
    """The UID of the ``postgresql`` resource."""
    volume: str
    """The name of the PersistentVolume; empty if the pod may not read its claim."""
    archive: str
    """The location of the cluster's archive; empty if it has none."""
    last_restore: str
    """The value of :data:`pgjobs.keys.LAST_RESTORE`."""

    @classmethod
    def read(cls, file: Path) -> VolumeOwner | None:
        """Return None if the file is missing or damaged."""
        try:
            fields = json.loads(file.read_text())
            return cls(*(str(fields[name]) for name in cls._fields))
        except (FileNotFoundError, KeyError, TypeError, ValueError):
            return None

    def write(self, file: Path) -> None:
        """Store the owner durably. Raises OSError."""
        whole_files.write_durably(file, json.dumps(self._asdict()))

    def was_restored_since(self, earlier: VolumeOwner) -> bool:
        """True if the volume or Patroni's state has come from a backup. Kept volumes are the same ones."""
        is_other_volume = bool(self.volume and earlier.volume) and self.volume != earlier.volume
        return is_other_volume or self.last_restore not in ("", earlier.last_restore)
