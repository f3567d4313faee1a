"""Deletes a directory that has been the cluster's data. All other directories are scratch.

Invariant: each such deletion has a :class:`Cause`, is checked against the directory's own record, and is logged with
the system identifier. The operator has checked it too, but its observation may be outdated.

Patroni imports this module, so it imports little.
"""

from __future__ import annotations

import logging
from enum import Enum
from pathlib import Path

from pgarchive.control_file import stored_identifier
from pgherd_instance.generations.history import Record
from pgherd_instance.postgres.data_directory import CONTROL, remove_directory
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)


class Cause(Enum):
    """The reason why data is no longer needed. The value is logged."""

    CONFIRMED = "the user has given it up"
    CARRIED = "an upgrade has carried its rows into the current data"
    """This is the only cause that the record can refute."""
    REPLACED = "a copy of the leader replaces it"
    UNFINISHED = "it is a copy of the leader that has never served"
    CONTINUED = "a later state of this data takes its place"


def may_delete(directory: Path, cause: Cause) -> bool:
    """True unless the directory's record contradicts the cause."""
    return cause is not Cause.CARRIED or is_remnant(directory) or not Record.read(directory).has_unique_rows


def is_remnant(directory: Path) -> bool:
    """True if no server can start on the directory, as after an interrupted deletion."""
    return not (directory / CONTROL).exists()


def delete_generation(directory: Path, cause: Cause, *, through: Path | None = None) -> None:
    """Delete the data. Raises InstanceError, and deletes nothing, if its record contradicts the cause.

    With ``through``, the directory gets that scratch name first, so that a crash leaves no part of it in its place.
    """
    if not is_remnant(directory):
        data = f"{directory.name}, with the system identifier {stored_identifier(directory)}"
        if not may_delete(directory, cause):
            raise InstanceError(f"{data}, may have rows that exist nowhere else. To fix: pgherd restore NAME --confirm")
        logger.warning("deleting %s, because %s", data, cause.value)
    remove_directory(directory.rename(through) if through and directory.exists() else directory)
