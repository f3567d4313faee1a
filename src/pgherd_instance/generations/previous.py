"""Previous data: complete data directories that a member keeps for a rollback, until the user confirms.

Invariant: data may have unique rows unless its record says otherwise, and only the user deletes such data. The version
cannot tell: after two rollbacks, the data of the lower version has the writes between them.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pgherd_instance.generations.deletion import Cause, delete_generation, is_remnant, may_delete
from pgherd_instance.generations.history import Record
from pgherd_instance.postgres.data_directory import CONTROL, identifier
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


def named(layout: InstanceLayout, identifiers: Container[str]) -> list[Path]:
    """Return the previous data with these system identifiers, and all remnants."""
    return [one for one in layout.all_previous() if is_remnant(one) or identifier(layout, one) in identifiers]


def make_room(layout: VolumeLayout, own: str) -> None:
    """Delete the previous data that the data with the identifier ``own`` supersedes. Other unique rows stay."""
    delete_generation(layout.previous(own), Cause.CONTINUED)
    for directory in layout.all_previous():
        if may_delete(directory, Cause.CARRIED):
            delete_generation(directory, Cause.CARRIED)


def report(layout: InstanceLayout, dcs: Dcs, state: str = "") -> bool:
    """Annotate the pod with its previous data, and return False if that fails. A new pod must repeat this.

    ``state`` is the state of the replication to the previous version. Of several directories, the annotation describes
    the one that a rollback returns to.
    """
    directories = layout.all_previous()
    if not directories:
        return dcs.annotate(PREVIOUS_DATA, None)
    shown = max(directories, key=lambda directory: (_can_serve(layout, directory), _last_use(directory)))
    if not state and (layout.directory / lock.FOLLOWS).exists():
        # The replication starts shortly after this.
        state = lock.CATCHES_UP
    details = {
        "state": state,
        "spare": "" if _can_serve(layout, shown) else "true",
        "superseded": "" if any(Record.read(one).has_unique_rows for one in directories) else "true",
    }
    given = {name: value for name, value in details.items() if value}
    return dcs.annotate(PREVIOUS_DATA, describe(layout, shown) | given)


def _last_use(directory: Path) -> float:
    return 0.0 if is_remnant(directory) else (directory / CONTROL).stat().st_mtime


def describe(layout: InstanceLayout, directory: Path) -> dict[str, str]:
    """Return the fields of :data:`~pgjobs.keys.PREVIOUS_DATA` that a rollback to this data needs."""
    return {"version": major_of(directory), "identifier": identifier(layout, directory)}
