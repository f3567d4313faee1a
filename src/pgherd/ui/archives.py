"""Cache of archive listings. It is per user, so that it never bypasses permissions."""

from __future__ import annotations

import time
from collections.abc import Hashable

from pgherd.client.recovery.archive import ArchiveContent, archive_content
from pgherd.client.session import Session

FRESH = 60.0
"""Seconds to cache a listing. Each one runs a program in a pod."""


class Archives:
    """Recent listings by user and cluster."""

    def __init__(self) -> None:
        self._answers: dict[tuple[Hashable, str, str], tuple[float, ArchiveContent]] = {}

    async def content(self, person: Hashable, session: Session, cluster: str) -> ArchiveContent:
        """Raises PgherdError when the archive cannot be read."""
        now = time.monotonic()
        self._answers = {place: entry for place, entry in self._answers.items() if entry[0] > now - FRESH}
        place = (person, session.namespace, cluster)
        if place not in self._answers:
            self._answers[place] = (now, await archive_content(session, cluster))
        return self._answers[place][1]
