"""The record on the volume that this member's data was replaced (:mod:`pgjobs.right_to_lead`).

The record names a system identifier. Data that an upgrade, a restore or a rollback swaps in has another one, so it is
proven. So is all data on a volume without the record.
"""

from __future__ import annotations

from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout


def mark(layout: VolumeLayout, identifier: str) -> None:
    """Record that the data with this system identifier is unproven. An empty identifier stands for any."""
    whole_files.write_durably(layout.unproven, identifier)


def is_marked(layout: VolumeLayout, identifier: str) -> bool:
    """True if the data with this system identifier is unproven."""
    try:
        return layout.unproven.read_text() in ("", identifier)
    except FileNotFoundError:
        return False


def awaited(layout: VolumeLayout) -> str:
    """Return the system identifier that the copy under way must have; empty if any will do."""
    return layout.unproven.read_text() if layout.unproven.exists() else ""


def note_backup(layout: VolumeLayout, timeline: int, lsn: int) -> None:
    """Record where the backup begins that this member restores without a leader."""
    whole_files.write(layout.restored_backup, f"{timeline} {lsn}")


def noted_backup(layout: VolumeLayout) -> tuple[int, int] | None:
    """Return the timeline and LSN of :func:`note_backup`; None before the backup is chosen."""
    try:
        timeline, lsn = layout.restored_backup.read_text().split()
    except FileNotFoundError:
        return None
    return int(timeline), int(lsn)


def clear(layout: VolumeLayout) -> None:
    layout.unproven.unlink(missing_ok=True)
