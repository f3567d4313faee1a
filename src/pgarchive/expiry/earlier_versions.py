"""Finds the expired backups in the directories of earlier major versions.

pgherd up to 0.3.0 and Spilo keep them forever, so callers delete them only with the user's consent. History files and
records stay.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime

from pgarchive.archive import Archive, list_contents, open_archive
from pgarchive.catalog import directories_of
from pgarchive.contents import Contents
from pgarchive.errors import Refused
from pgarchive.expiry import retention
from pgarchive.ownership import record
from pgarchive.store import open_store

CONSENT = "PGARCHIVE_EXPIRE_EARLIER_VERSIONS"


def expired(
    variables: Mapping[str, str], current: Contents, policy: retention.Policy
) -> Iterator[tuple[Archive, Contents, retention.Deletion]]:
    """Yield each readable directory that has expired objects. ``current`` is surveyed. Raises ArchiveError."""
    for place in directories_of(variables):
        with suppress(Refused):
            if 0 < record.version_in(place) < record.version_in(variables) and not _is_shared(variables):
                archive = open_archive(place)
                contents = list_contents(archive)
                deletion = retention.expire_earlier(contents, current, policy, datetime.now(UTC))
                if deletion != retention.Deletion():
                    yield archive, contents, deletion


def _is_shared(variables: Mapping[str, str]) -> bool:
    """True if another cluster uses this path. The earlier version may be its current one."""
    root = open_store(record.without_version(variables))
    stored = record.read(root)
    return bool(stored and record.sharers(root, stored))
