"""Tells whether the data of an upgrade is still unused, so that the old data can return.

PostgreSQL updates its control file before it replays WAL or accepts a connection. So an unchanged control file proves
that this member wrote nothing, not even to the files that both directories share after an upgrade in place.

No other member may have the new data. Replicas get it only from a running leader. But in a logical upgrade, one with an
image of an earlier version swaps in its copy at once, and may accept writes. So only a single member returns from that.
"""

from __future__ import annotations

from pgarchive.control_file import control_digest
from pgherd_instance.generations import journal
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.system.volume import VolumeLayout
from pgherd_instance.system.whole_files import write_durably

_DIGEST, _FAILURE = "unused-control", "failed-start"


def record(layout: VolumeLayout) -> None:
    """Note the state of the new data before it is swapped in."""
    (layout.directory / _FAILURE).unlink(missing_ok=True)
    write_durably(layout.directory / _DIGEST, control_digest(layout.new))


def is_unused(layout: VolumeLayout) -> bool:
    """True if an upgrade is committed, and no server has started on its data."""
    entry = journal.read(layout)
    if entry is None or entry.phase is not Phase.FINISH or not _has_old_data_and_no_copy(layout, entry):
        return False
    try:
        return (layout.directory / _DIGEST).read_text() == control_digest(layout.data)
    except OSError:
        return False


def note_failure(layout: VolumeLayout, reason: str) -> None:
    """Ask the pod's main program to return to the old data."""
    write_durably(layout.directory / _FAILURE, reason)


def failure(layout: VolumeLayout) -> str:
    """Return why the new server does not start, if the old data can return; otherwise empty. No server may run."""
    note = layout.directory / _FAILURE
    return note.read_text() if note.exists() and is_unused(layout) else ""


def _has_old_data_and_no_copy(layout: VolumeLayout, entry: Journal) -> bool:
    if entry.kind is Kind.LOGICAL:
        return entry.members == 1 and layout.previous(entry.identifiers[0]).is_dir()
    return entry.kind is Kind.IN_PLACE and layout.old.is_dir()
