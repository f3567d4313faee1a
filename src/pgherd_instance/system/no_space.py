"""Names a full volume as the cause of a failure."""

from __future__ import annotations

import contextlib
import errno
from collections.abc import Iterator

from pgherd_instance.system import disk_space
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.wal_volume import WalVolume
from pgjobs import full_volume

LEAST_FREE = 16 * disk_space.MEBIBYTE
"""A volume is full if it has no space for one WAL segment. A program that fails may have deleted its last file."""


def describe(layout: VolumeLayout, wal: WalVolume | None) -> str:
    """Return which volume is full, and the fix; empty if none is."""
    data = layout.root if layout.root.exists() else layout.root.parent
    volumes = {"spec.volume": disk_space.measure(data), **({"spec.walVolume": wal.measure()} if wal else {})}
    full = ((field, volume) for field, volume in volumes.items() if volume.free < LEAST_FREE)
    return next((full_volume.message(field, volume.size // disk_space.MEBIBYTE) for field, volume in full), "")


@contextlib.contextmanager
def named(layout: VolumeLayout) -> Iterator[None]:
    """Raise InstanceError in place of an OSError that reports a lack of space."""
    wal = WalVolume.of_pod()  # the block may replace the environment
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise
        fix = "To fix: check the free inodes and the quota of the volumes, and the node's disk"
        raise InstanceError(describe(layout, wal) or f"{error}. {fix}") from None
