"""Prepares the cluster's own archive when a pod starts.

Invariant: a problem with the archive never keeps the server from starting. The archiver reports it.
"""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from pgarchive.errors import ConfigurationError
from pgarchive.location import locate
from pgarchive.ownership import notes
from pgarchive.ownership.record import without_version
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.wal_environment import CLONE, COPY, OWN
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

DIRECTORY = "WALG_FILE_PREFIX"


@dataclass(frozen=True)
class MissingDirectory:
    """An archive's directory that may be created while ``landmark`` exists, which shows that its volume is mounted."""

    path: str
    landmark: str

    def create(self) -> None:
        """Create the archive's directory. Raises OSError."""
        os.stat(self.landmark)
        Path(self.path).mkdir(mode=0o700, parents=True, exist_ok=True)


def prepare(environment: Environment, major: str) -> None:
    """Create the archive's directory if that is safe, and note the archive of data that is older than owner records."""
    own = wal_environment.variables(environment, OWN, major)
    layout = VolumeLayout(environment.paths.data)
    with suppress(OSError):  # the volume may be full
        layout.missing_archive.unlink(missing_ok=True)
        if (missing := missing_directory(environment, major)) and not _create(missing):
            layout.archiver.mkdir(parents=True, exist_ok=True)
            whole_files.write(layout.missing_archive, json.dumps(asdict(missing)))
    if place := wal_environment.variables(environment, COPY, major).get(DIRECTORY):
        _create(MissingDirectory(place, environment.variables[wal_environment.BUCKETS_DIRECTORY]))
    # The verdict may be about another path.
    notes.note_verdict(environment.paths.data, {})
    try:
        notes.note_existing_data(environment.paths.data, wal_environment.cluster(environment), location(own))
    except OSError as error:
        logger.warning("cannot note which archive the data has: %s", error)


def missing_directory(environment: Environment, major: str) -> MissingDirectory | None:
    """Return the directory of this version's archive, if it does not exist and may be created."""
    place, source = (wal_environment.variables(environment, one, major).get(DIRECTORY, "") for one in (OWN, CLONE))
    if not place or os.path.isdir(place):
        return None
    # Never create the root of all archives: it may be an unmounted volume.
    buckets = environment.variables.get(wal_environment.BUCKETS_DIRECTORY)
    if buckets and place.startswith(buckets) and os.path.isdir(buckets):
        return MissingDirectory(place, buckets)
    return MissingDirectory(place, source) if _is_beside(place, source) else None


def create_missing_directory(layout: VolumeLayout) -> bool:
    """Create the directory that :func:`prepare` could not. Return False if it is still missing."""
    note = layout.missing_archive
    if note.exists() and not _create(MissingDirectory(**json.loads(note.read_text()))):
        return False
    note.unlink(missing_ok=True)
    return True


def _create(missing: MissingDirectory) -> bool:
    try:
        missing.create()
    except OSError as error:
        logger.warning("cannot create the archive's directory: %s", error)
        return False
    return True


def _is_beside(place: str, source: str) -> bool:
    """True for the directory that ``pgherd restore`` chooses for a copy, if it is on the source's volume."""
    source = source.rstrip("/")
    return bool(source) and place.startswith(f"{source}-") and os.path.isdir(source) and not os.path.ismount(source)


def location(variables: Mapping[str, str]) -> str:
    """Return the place of the owner record, or '' without a usable archive."""
    try:
        return str(locate(without_version(variables)))
    except ConfigurationError:
        return ""
