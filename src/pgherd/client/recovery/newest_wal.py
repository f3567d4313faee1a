"""Archives the latest WAL before a restore to a recent time.

An idle primary archives nothing, and released images archive only complete segments. So the primary commits and
switches segments first. The archive then has the segment within seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from pgherd.client.queries import rows
from pgherd.client.recovery.archive import Window, restorable
from pgherd.client.session import Session
from pgherd.client.views.members import read_members

SENT_WITHIN = 60.0
PAUSE = 1.0
ON_ITS_WAY = timedelta(minutes=2)
"""Safety margin: a window ends when its last segment was stored, but the segment's content is older."""
# Recovery stops at the first commit after the target. While only VACUUM writes WAL, there may be none for long.
COMMIT, CLOSE = "SELECT txid_current()", "SELECT pg_switch_wal()"


async def restorable_with(session: Session, name: str, timestamp: datetime) -> Sequence[Window]:
    """Return the recovery windows, after a healthy primary has archived the WAL up to the target time."""
    windows = await restorable(session, name)
    if not windows or not windows[-1].end - ON_ITS_WAY < timestamp <= datetime.now(UTC):
        return windows
    members = await read_members(session, name)
    if members.leader is None or not members.leader.healthy:
        return windows
    await rows(session, members.leader.name, members.superuser, COMMIT)
    (position,) = await rows(session, members.leader.name, members.superuser, CLOSE)
    end = asyncio.get_running_loop().time() + SENT_WITHIN
    while not reaches(windows[-1], timestamp, position) and asyncio.get_running_loop().time() < end:
        await asyncio.sleep(PAUSE)
        windows = await restorable(session, name) or windows
    return windows


def reaches(window: Window, timestamp: datetime, position: str) -> bool:
    """True if the archive has all WAL up to this position, which was written after the target time."""
    return window.end >= timestamp and (not window.end_lsn or _number(window.end_lsn) >= _number(position))


def _number(position: str) -> int:
    high, _, low = position.partition("/")
    return (int(high, 16) << 32) + int(low, 16)
