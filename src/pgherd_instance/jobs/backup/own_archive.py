"""Prepares the cluster's own archive when a pod starts."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from pathlib import Path

from pgarchive.errors import ConfigurationError
from pgarchive.location import locate
from pgarchive.ownership import notes
from pgarchive.ownership.record import without_version
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.wal_environment import CLONE, OWN

logger = logging.getLogger(__name__)

DIRECTORY = "WALG_FILE_PREFIX"


def prepare(environment: Environment, major: str) -> None:
    """Create the archive's directory if that is safe, and note the archive of data that is older than owner records."""
    own = wal_environment.variables(environment, OWN, major)
    if place := own.get(DIRECTORY):
        source = wal_environment.variables(environment, CLONE, major).get(DIRECTORY, "")
        # Never create the root of all archives: it may be an unmounted volume.
        if _is_in(place, environment.variables.get(wal_environment.BUCKETS_DIRECTORY)) or _is_beside(place, source):
            Path(place).mkdir(mode=0o700, parents=True, exist_ok=True)
    # The verdict may be about another path.
    notes.note_verdict(environment.paths.data, {})
    try:
        notes.note_existing_data(environment.paths.data, wal_environment.cluster(environment), _location(own))
    except OSError as error:
        logger.warning("cannot note which archive the data has: %s", error)


def _is_in(place: str, buckets: str | None) -> bool:
    return bool(buckets and place.startswith(buckets) and Path(buckets).is_dir())


def _is_beside(place: str, source: str) -> bool:
    """True for the directory that ``pgherd restore`` chooses for a copy, if it is on the source's volume."""
    source = source.rstrip("/")
    return bool(source) and place.startswith(f"{source}-") and Path(source).is_dir() and not Path(source).is_mount()


def _location(variables: Mapping[str, str]) -> str:
    """Return the place of the owner record, or '' without a usable archive."""
    try:
        return str(locate(without_version(variables)))
    except ConfigurationError:
        return ""
