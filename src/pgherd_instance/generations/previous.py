"""Previous data: complete data directories that a member keeps for a rollback, until the user confirms.

Invariant: data may have unique rows unless its record says otherwise, and only the user deletes such data. The version
cannot tell: after two rollbacks, the data of the lower version has the writes between them.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pgherd_instance.generations.history import Record
from pgherd_instance.postgres.data_directory import delete_data, identifier
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import lock, wal_volume
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import VolumeLayout, major_of
from pgjobs.keys import PREVIOUS_DATA

if TYPE_CHECKING:
    from pgherd_instance.dcs.client import Dcs


def find(layout: InstanceLayout, desired: str) -> Path | None:
    """Return the previous data with this system identifier. A spare does not count: another member has more rows."""
    own = (directory for directory in layout.all_previous() if _can_serve(layout, directory))
    return next((directory for directory in own if identifier(layout, directory) == desired), None)


def _can_serve(layout: VolumeLayout, directory: Path) -> bool:
    """Data that has lost its WAL counts as a spare: it is kept, but a rollback to it would stop the cluster."""
    return not layout.is_spare(directory) and not wal_volume.is_lost(directory)


def record_no_unique_rows(directory: Path) -> None:
    """Record that an upgrade has carried all rows of this data. If a crash comes first, it is only kept longer."""
    replace(Record.read(directory), has_unique_rows=False).write(directory)


def record_unique_rows(directory: Path) -> None:
    """Undo :func:`record_no_unique_rows` before this data serves again."""
    record = Record.read(directory)
    if not record.has_unique_rows:
        replace(record, has_unique_rows=True).write(directory)


def require_none(layout: VolumeLayout) -> None:
    """Raise InstanceError if this member keeps previous data. A rollback may need it."""
    if layout.all_previous():
        raise InstanceError(
            "this member still keeps previous data. To fix: confirm or undo the last upgrade or restore"
        )


def delete_all(layout: VolumeLayout) -> None:
    """Delete all previous data, including spares."""
    for directory in layout.all_previous():
        delete_data(directory)


def report(layout: InstanceLayout, dcs: Dcs, state: str = "") -> None:
    """Annotate the pod with its previous data. A new pod on the same volume must repeat this.

    ``state`` is the state of the replication to the previous version.
    """
    directories = layout.all_previous()
    if not directories:
        dcs.annotate(PREVIOUS_DATA, None)
        return
    shown = min(directories, key=lambda directory: not _can_serve(layout, directory))
    if not state and (layout.directory / lock.FOLLOWS).exists():
        # The replication starts shortly after this.
        state = lock.CATCHES_UP
    details = {
        "state": state,
        "spare": "" if _can_serve(layout, shown) else "true",
        "superseded": "" if any(Record.read(one).has_unique_rows for one in directories) else "true",
    }
    dcs.annotate(PREVIOUS_DATA, describe(layout, shown) | {name: value for name, value in details.items() if value})


def describe(layout: InstanceLayout, directory: Path) -> dict[str, str]:
    """Return the fields of :data:`~pgjobs.keys.PREVIOUS_DATA` that a rollback to this data needs."""
    return {"version": major_of(directory), "identifier": identifier(layout, directory)}
