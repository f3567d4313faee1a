"""The last minutes of a cluster, which no archive has yet.

A file of WAL reaches the archive when it is full, or after ``archive_timeout``. Only the members have what was written
since. To restore such a moment, the primary has to close its file first. The archive then has it within seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from pgherd.client.queries import rows
from pgherd.client.recovery.archive import Window, restorable
from pgherd.client.session import Session
from pgherd.client.views.members import look

SENT_WITHIN = 60.0
PAUSE = 1.0
ON_ITS_WAY = timedelta(minutes=2)
"""A window ends when its last file was stored. What the file has is older than that."""
# Recovery ends at the first transaction after the moment. While VACUUM writes WAL, there may be none for long.
COMMIT, CLOSE = "SELECT txid_current()", "SELECT pg_switch_wal()"


async def restorable_with(session: Session, name: str, moment: datetime) -> Sequence[Window]:
    """What can be restored, after the archive has got the WAL of ``moment``, if there is a primary that can send it."""
    windows = await restorable(session, name)
    if not windows or not windows[-1].end - ON_ITS_WAY < moment <= datetime.now(UTC):
        return windows
    members = await look(session, name)
    if members.leader is None or not members.leader.healthy:
        return windows
    await rows(session, members.leader.name, members.superuser, COMMIT)
    (position,) = await rows(session, members.leader.name, members.superuser, CLOSE)
    end = asyncio.get_running_loop().time() + SENT_WITHIN
    while not reaches(windows[-1], moment, position) and asyncio.get_running_loop().time() < end:
        await asyncio.sleep(PAUSE)
        windows = await restorable(session, name) or windows
    return windows


def reaches(window: Window, moment: datetime, position: str) -> bool:
    """True if the archive has all WAL up to this position, which was written after the moment."""
    return window.end >= moment and (not window.end_lsn or _number(window.end_lsn) >= _number(position))


def _number(position: str) -> int:
    high, _, low = position.partition("/")
    return (int(high, 16) << 32) + int(low, 16)
