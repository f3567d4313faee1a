"""Tells the operator that this member has only other data than the DCS names, and no leader to copy.

The user can roll back to this data. That is needed only if the archive cannot replace the leader's volume, so the
member also looks there.
"""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Mapping
from concurrent.futures import Future
from pathlib import Path

from pgarchive.errors import ArchiveError
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.dcs.connect import in_background
from pgherd_instance.generations import previous
from pgherd_instance.postgres.programs import InstanceLayout
from pgjobs.keys import PREVIOUS_DATA

logger = logging.getLogger(__name__)

AFTER = 15.0
"""Seconds without a leader that belong to an ordinary switch. It is also the time between two reads of the archive."""


class Report:
    """The annotation of a member that waits. ``archive`` has the variables of the cluster's archive, if any."""

    def __init__(self, layout: InstanceLayout, dcs: Dcs, archive: Mapping[str, str]) -> None:
        self._layout, self._dcs, self._archive = layout, dcs, archive
        self._published: Mapping[str, str] = {}
        self._data: Mapping[str, str] = {}
        self._backup = ""
        self._search: Future[str] | None = None
        self._next_search = 0.0

    @property
    def is_stranded(self) -> bool:
        """True if the leader has been missing for longer than a switch takes."""
        return bool(self._backup)

    def update(self, data: Path, awaited: str) -> None:
        """Publish what has changed. Call it repeatedly while there is no leader. It never waits for the archive."""
        if self._data.get("awaits") != awaited:
            logger.warning("the local system identifier differs from the cluster's; waiting for its leader")
            self._data = previous.describe(self._layout, data) | {"awaits": awaited}
            self._backup, self._search, self._next_search = "", None, time.monotonic() + AFTER
        if self._search is not None and self._search.done():
            self._backup, self._search, self._next_search = self._search.result(), None, time.monotonic() + AFTER
        elif time.monotonic() > self._next_search + AFTER:
            self._backup = self._backup or "unknown"
        if self._search is None and time.monotonic() > self._next_search:
            self._search = in_background(lambda: backup_state(self._archive, awaited))
        annotation = {**self._data, **({"backup": self._backup} if self._backup else {})}
        if annotation != self._published and self._dcs.annotate(PREVIOUS_DATA, annotation):
            self._published = annotation

    def withdraw(self) -> None:
        """Report only the previous data again, because there is a leader."""
        if self._data:
            previous.report(self._layout, self._dcs)
        self._data, self._published, self._backup = {}, {}, ""


def backup_state(archive: Mapping[str, str], identifier: str) -> str:
    """Return ``exists``, ``missing`` or ``unknown``, for a base backup from which an empty member restores this data.

    That member restores only the latest data of its version. So an older backup does not count, as after a rollback of
    which the archive has not learned.
    """
    if not archive:
        return "missing"
    # Imported on demand: it loads the clients of the object stores.
    from pgarchive.catalog import directories_of, read_catalog

    os.environ.update(archive)  # libraries read the proxy address from there
    try:
        catalog = read_catalog(directories_of(archive))
        latest = (directory.contents.current_branch for directory in catalog.directories)
        if any(branch is not None and branch.generation.identifier == identifier for branch in latest):
            return "exists"
        catalog.require_readable()
    except (ArchiveError, OSError) as error:
        logger.warning("cannot look for a backup of the cluster's data: %s", error)
        return "unknown"
    return "missing"
