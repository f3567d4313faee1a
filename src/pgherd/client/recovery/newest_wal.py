"""Archives the latest WAL before a restore to a recent time.

An idle primary archives nothing, and Spilo archives only complete segments. So the primary commits
and switches segments first. The archive then has the segment within seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from pgherd.client.queries import rows
from pgherd.client.recovery.archive import Window, restorable
from pgherd.client.recovery.timestamps import RecoveryTime
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.waiting import attempts
from pgjobs.values import parse_lsn

LARGEST_SKEW = 5.0
"""Seconds to wait until the server's time has also passed on this machine."""
PRESENT = "SELECT extract(epoch FROM clock_timestamp()) WHERE NOT pg_is_in_recovery()"
SENT_WITHIN = 60.0
PAUSE = 1.0
ON_ITS_WAY = timedelta(minutes=2)
"""Safety margin: a window ends when its last segment was stored, but the segment's content is older."""
# Recovery stops at the first commit after the target. While only VACUUM writes WAL, there may be none for long.
COMMIT, CLOSE = "SELECT txid_current()", "SELECT pg_switch_wal()"


async def resolve_time(session: Session, name: str, timestamp: RecoveryTime) -> RecoveryTime:
    """Replace "latest" with the present if a primary runs, so that its unarchived commits are included."""
    if isinstance(timestamp, datetime):
        return timestamp
    members = await read_members(session, name)
    if members.leader is None or not members.leader.healthy:
        return timestamp
    for seconds in await rows(session, members.leader.name, members.superuser, PRESENT):
        now = datetime.fromtimestamp(float(seconds), UTC)
        await asyncio.sleep(min(LARGEST_SKEW, max(0.0, (now - datetime.now(UTC)).total_seconds())))
        timestamp = min(now, datetime.now(UTC))
    return timestamp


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
    if reaches(windows[-1], timestamp, position):
        return windows
    async for _ in attempts(SENT_WITHIN, PAUSE):
        windows = await restorable(session, name) or windows
        if reaches(windows[-1], timestamp, position):
            break
    return windows


def reaches(window: Window, timestamp: datetime, position: str) -> bool:
    """True if the archive has all WAL up to this position, which was written after the target time."""
    return window.end >= timestamp and (not window.end_lsn or parse_lsn(window.end_lsn) >= parse_lsn(position))
