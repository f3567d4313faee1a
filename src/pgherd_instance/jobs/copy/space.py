"""Asks for a volume that holds the data, before a copy writes anything.

The member publishes the size in a tag, and the operator grows the claims in one step. A copy fills a volume faster
than it could grow by quarters, and providers allow only a few changes a day.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from pgarchive import data_size
from pgarchive.sentinel import Backup
from pgarchive.system.progress import readable, say
from pgarchive.system.waiting import attempts
from pgherd_instance.jobs.copy import copy_progress
from pgherd_instance.system import disk_space, whole_files
from pgherd_instance.system.volume import VolumeLayout

PATIENCE = 600.0
"""Seconds after which the copy begins anyway. A file system that compresses can hold more than its free space."""
PAUSE = 5.0
USABLE = 0.93
"""Share of a claim that is left after the overhead and the reserved blocks of a file system."""
GIBIBYTE = 2**30


def await_space_for_backups(data: Path, chain: Sequence[Backup]) -> None:
    """Wait until the volume has space to restore this chain.

    The share of this volume is unknown if the data has tablespaces.
    """
    if not chain[-1].tablespaces:
        await_space(data, data_size.of_chain(chain).known)


def await_space(data: Path, size: int) -> None:
    """Wait until the staging directory of ``data`` can have ``size`` bytes. Call it while the progress is reported."""
    layout, progress = VolumeLayout(data), copy_progress.read(data)
    missing, volume = size - disk_space.used_by(layout.staging), disk_space.measure(layout.root)
    needed = volume.size - volume.free + missing
    with suppress(OSError):
        whole_files.write(layout.space_needed, str(needed // disk_space.MEBIBYTE))
    if missing <= volume.free:
        return
    for _ in attempts(PATIENCE, PAUSE):
        if missing <= (volume := disk_space.measure(layout.root)).free:
            break
        problem = f"the data needs {readable(needed)}, but the volume has {readable(volume.size)}"
        say(f"{copy_progress.WAITS}{problem}. If it does not grow, increase spec.volume.size")
    say(progress)


def claim_for(layout: VolumeLayout, size: int) -> int:
    """Return the GiB of the smallest larger claim on which the server keeps writing next to ``size`` more bytes."""
    volume = disk_space.measure(layout.root)
    used, claim = volume.size - volume.free, volume.size // GIBIBYTE + 1
    while not disk_space.Volume(usable := int(USABLE * claim * GIBIBYTE), usable - used).has_space_for(size):
        claim += 1
    return claim


def await_space_beside(layout: VolumeLayout, size: int) -> None:
    """Wait until ``size`` bytes fit next to the member's data, or until :data:`PATIENCE` has passed."""
    try:
        for _ in attempts(PATIENCE, PAUSE):
            if (volume := disk_space.measure(layout.root)).has_space_for(size):
                return
            needed = volume.size - volume.free + size
            with suppress(OSError):
                whole_files.write(layout.space_awaited, str(needed // disk_space.MEBIBYTE))
            say(f"waiting for the volume to grow: both copies need {readable(needed)}")
    finally:
        layout.space_awaited.unlink(missing_ok=True)
