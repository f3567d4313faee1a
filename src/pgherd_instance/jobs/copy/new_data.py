"""Fills the data directory atomically: data is created in a staging directory, which is then renamed.

Invariant: the data directory is either empty or ready to start. A crash during ``initdb``, a copy or a restore leaves
only the staging directory, which the next attempt empties.

One member bootstraps the cluster. The others wait while the DCS key ``initialize`` exists without a value. This key
neither expires nor names its owner. So the member leaves a marker file next to its data, and releases the key after a
crash (:mod:`pgherd_instance.patroni.fixes.bootstrap`).
"""

from __future__ import annotations

import shutil
from pathlib import Path

from pgarchive.ownership import notes
from pgarchive.system.durability import sync
from pgherd_instance.generations import fallback, history
from pgherd_instance.postgres import recovery_report
from pgherd_instance.system import tablespaces
from pgherd_instance.system.volume import VolumeLayout


def staging(data: Path) -> Path:
    """Return the staging directory."""
    return VolumeLayout(data).staging


def complete(data: Path) -> None:
    """Replace the empty data directory with the staging directory, and note if it begins a new cluster."""
    if bootstrap_marker(data).exists():
        notes.note_new_data(staging(data))
        history.begin(staging(data))
    staging(data).rename(data)
    sync(data.parent)
    bootstrap_marker(data).unlink(missing_ok=True)
    fallback.release(VolumeLayout(data))


def forget_report_of_source(data: Path) -> None:
    """Delete the recovery report in the staging directory if it begins a standby cluster. A replica keeps it."""
    if bootstrap_marker(data).exists():
        (staging(data) / recovery_report.FILE).unlink(missing_ok=True)


def bootstrap_marker(data: Path) -> Path:
    """Return the marker file that exists while this member bootstraps the cluster."""
    return VolumeLayout(data).bootstrap_marker


def empty(directory: Path) -> None:
    """Delete the directory's contents, including its tablespaces."""
    if directory.is_dir():
        tablespaces.remove(directory, "*")
        for entry in directory.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            else:
                entry.unlink()
